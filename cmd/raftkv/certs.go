package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"raftlab/transport/auth"
)

// certificateValidity is the validity period of the administrator's certificate. Each further
// certificate expires one day earlier than the one before, so that the nodes don't all fail at once
// if they are never renewed.
const certificateValidity = 365 * 24 * time.Hour

func certsCommand(opts *globalOptions) *cobra.Command {
	var nodes, hosts []string
	cmd := &cobra.Command{
		Use:   "certs DIR [--nodes ID,...] [--host NAME,...]",
		Short: "Create TLS certificates for nodes, an administrator and a client",
		Long: "Create TLS certificates for the nodes, an administrator and a client, each as NAME.crt and NAME.key " +
			"in DIR. They are valid for about a year. nodes.crt is for nodes that share one certificate, as on " +
			"Kubernetes.\n\n" +
			"The certificates are signed by the CA in DIR, which is created if there is none. Run the command " +
			"again to add nodes or to renew the certificates, which keep their node IDs and host names. Running " +
			"nodes reload renewed files automatically.\n\n" +
			"Keep ca.key secret: anyone who has it can issue an administrator's certificate.",
		Example: `  raftkv certs certs
  raftkv certs certs --nodes 1,2,3,4,5 --host kv.example.org`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := parseIDs("nodes", nodes)
			if err != nil {
				return err
			}
			files, err := makeCertificates(args[0], ids, hosts)
			if err != nil {
				return err
			}
			if opts.json() {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(files)
			}
			for _, f := range files {
				if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%s %s\n", f.Cert, f.Key); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil,
		"comma-separated node `IDS` (default: the nodes that already have a certificate in DIR, or 1,2,3)")
	cmd.Flags().StringSliceVar(&hosts, "host", nil,
		"host `NAMES` and IP addresses to add to the nodes' certificates, for clients such as curl that verify them; "+
			"localhost and existing names are always included")
	return cmd
}

// makeCertificates issues the certificates and returns their files. If nodes is empty, it renews
// those of all existing nodes. A renewed certificate keeps its host names.
func makeCertificates(dir string, nodes []uint64, hosts []string) ([]auth.Files, error) {
	ca, err := auth.OpenCA(dir)
	if err != nil {
		return nil, err
	}
	existing, err := ca.NodeHosts()
	if err != nil {
		return nil, err
	}
	shared := auth.Identity{NodeID: auth.AnyNode, Name: "nodes"}
	if len(nodes) == 0 {
		nodes = slices.DeleteFunc(slices.Sorted(maps.Keys(existing)), func(id uint64) bool { return id == shared.NodeID })
	}
	if len(nodes) == 0 {
		nodes = []uint64{1, 2, 3}
	}
	identities := []auth.Identity{{Admin: true, Name: "admin"}, {Name: "client"}, shared}
	for _, id := range nodes {
		identities = append(identities, auth.Identity{NodeID: id, Name: fmt.Sprintf("node%d", id)})
	}
	var files []auth.Files
	for i, identity := range identities {
		names := slices.Concat(hosts, existing[identity.NodeID], []string{"localhost", "127.0.0.1", "::1"})
		slices.Sort(names)
		f, err := ca.Issue(identity, slices.Compact(names), certificateValidity-time.Duration(i)*24*time.Hour)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}
