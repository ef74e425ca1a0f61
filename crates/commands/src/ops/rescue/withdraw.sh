# Deletes what a restore has staged on its founder. The member's own data stays.
# Arguments: etcd's data directory, and the agent's state folder.
# shellcheck shell=sh
data=$1 state=$2

# The agent goes on staging after the command has ended.
seconds=0
while grep -qs '"pending":{' "$state/restore.json"; do
    seconds=$((seconds + 1))
    [ "$seconds" -le 120 ] || {
        echo "its agent is still preparing the data; try again in a few minutes" >&2
        exit 1
    }
    sleep 1
done
rm -rf "${data:?}/restore" "$data/restore.db" "${state:?}"/snapshot-*
