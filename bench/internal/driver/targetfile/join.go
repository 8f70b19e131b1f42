package targetfile

import (
	"cmp"
	"context"
	"fmt"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
)

// prepareNode implements target.Servers.PrepareNode. conn leads to the initial nodes.
func (d *deployment) prepareNode(ctx context.Context, conn target.Connection, id int) (*cluster.NewNode, error) {
	join := d.config.Join
	n, err := d.addNode(id)
	if err != nil {
		return nil, err
	}
	leader := 1
	if d.file.service.HasLeader() {
		if leader, err = d.file.service.Leader(ctx, conn); err != nil {
			return nil, err
		}
	}
	n.leader = d.nodes[leader-1]

	if err := n.writeFiles(); err != nil {
		return nil, err
	}
	if err := n.runJoinSteps(ctx, "join.before", join.Before); err != nil {
		return nil, err
	}
	prepared := new(cluster.NewNode)
	if len(join.After) > 0 {
		prepared.Add = func(ctx context.Context) error { return n.runJoinSteps(ctx, "join.after", join.After) }
	}
	prepared.Server, err = n.server(cmp.Or(join.Command, d.config.Command))
	return prepared, err
}

func (n *node) runJoinSteps(ctx context.Context, key string, steps []setupStep) error {
	for i, step := range steps {
		if err := repeat(ctx, func() error { return n.try(ctx, step, n.leader) }); err != nil {
			return n.file.redactor().RedactError(fmt.Errorf("%s: line %d: step %d of %s failed: %w",
				n.file.origin, step.line(), i+1, key, err))
		}
	}
	return nil
}
