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

// certificateValidity is the life of the administrator's and the client's certificate. Those of nodes end
// before, a day apart: if nobody renews them, the nodes don't all fail in the same second.
const certificateValidity = 365 * 24 * time.Hour

func certsCommand(opts *globalOptions) *cobra.Command {
	var nodes, hosts []string
	cmd := &cobra.Command{
		Use:   "certs DIR [--nodes ID,...] [--host NAME,...]",
		Short: "Make certificates for nodes, an administrator and a client, and the CA that signs them",
		Long: `Make certificates for nodes, an administrator and a client, each as NAME.crt and
NAME.key in DIR. They are valid for a year. nodes.crt is for nodes that share one, as
on Kubernetes.

The CA in DIR is used if there is one, or else made: run the command again to renew
certificates, which keep their nodes and hosts, or to add nodes. Running nodes read
renewed files by themselves. Keep
ca.key secret: whoever has it can make an administrator's certificate.`,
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
		"`IDS` of the nodes (default: those with a certificate in DIR, or 1,2,3)")
	cmd.Flags().StringSliceVar(&hosts, "host", nil,
		"`NAMES` and IP addresses of the nodes beside localhost and those in their present certificates, "+
			"for curl and other programs that check them")
	return cmd
}

// makeCertificates renews the certificates of all nodes if none is named. They keep their hosts.
func makeCertificates(dir string, nodes []uint64, hosts []string) ([]auth.Files, error) {
	ca, err := auth.OpenCA(dir)
	if err != nil {
		return nil, err
	}
	present, err := ca.NodeHosts()
	if err != nil {
		return nil, err
	}
	shared := auth.Identity{NodeID: auth.AnyNode, Name: "nodes"}
	if len(nodes) == 0 {
		nodes = slices.DeleteFunc(slices.Sorted(maps.Keys(present)), func(id uint64) bool { return id == shared.NodeID })
	}
	if len(nodes) == 0 {
		nodes = []uint64{1, 2, 3}
	}
	holders := []auth.Identity{{Admin: true, Name: "admin"}, {Name: "client"}, shared}
	for _, id := range nodes {
		holders = append(holders, auth.Identity{NodeID: id, Name: fmt.Sprintf("node%d", id)})
	}
	var files []auth.Files
	for i, holder := range holders {
		names := slices.Concat(hosts, present[holder.NodeID], []string{"localhost", "127.0.0.1", "::1"})
		slices.Sort(names)
		f, err := ca.Issue(holder, slices.Compact(names), certificateValidity-time.Duration(i)*24*time.Hour)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}
