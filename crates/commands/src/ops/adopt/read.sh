# Prints files, and changes nothing: for each a line "+MODE OWNER PATH", and its content as lines "=BASE64".
# Arguments: the most files of one folder, then files and folders. What is larger, is missing or is a link is left out.
# shellcheck shell=sh
most=$1
shift
for path; do
    # kubeadm keeps copies of etcd's data there.
    files=$(find "$path" -path /etc/kubernetes/tmp -prune -o -type f -size -257k -print 2>/dev/null | head -n $((most + 1)))
    [ "$(printf '%s\n' "$files" | wc -l)" -le "$most" ] || continue
    printf '%s\n' "$files" | while IFS= read -r file; do
        [ -f "$file" ] || continue
        stat -c '+%a %U:%G %n' "$file"
        base64 -w 4000 "$file" | sed 's/^/=/'
    done
done
echo .
