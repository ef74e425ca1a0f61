// Prints the flags and feature gates of etcd, one per line: "flag etcd NAME TYPE" and "flag etcd-gate NAME name". Run it in
// the folder of the release's module: ../etcd or ../etcd-3.6.
package main

import (
	"flag"
	"fmt"
	"strings"

	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/server/v3/embed"
)

func main() {
	flags := flag.NewFlagSet("etcd", flag.ContinueOnError)
	config := embed.NewConfig()
	config.AddFlags(flags)
	// Flags that etcd's main package adds, without those that it ignores.
	for _, name := range []string{"config-file", "initial-cluster-state"} {
		flags.String(name, "", "")
	}
	flags.VisitAll(func(flag *flag.Flag) {
		kind := strings.TrimPrefix(fmt.Sprintf("%T", flag.Value), "*flag.")
		fmt.Printf("flag etcd %s %s\n", flag.Name, strings.TrimSuffix(kind, "Value"))
	})
	for name := range config.ServerFeatureGate.(featuregate.MutableFeatureGate).GetAll() {
		fmt.Printf("flag etcd-gate %s name\n", name)
	}
}
