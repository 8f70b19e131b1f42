package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/target"
	"raftlab/internal/h2"
	"raftlab/internal/timer"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// library is a Raft library in the program ./raftnode.
type library string

func (l library) program() (name, module string) {
	return "raftnode", map[library]string{"hashicorp": "github.com/hashicorp/raft", "dragonboat": "github.com/lni/dragonboat/v4"}[l]
}

func (l library) flags(n nodes, i int) ([]string, error) {
	flags := []string{
		"-library", string(l), "-id", fmt.Sprint(i + 1), "-addr", n.clients[i], "-peers", strings.Join(n.peers, ","),
		"-dir", fmt.Sprintf("%s/%d", n.dir, i+1), fmt.Sprintf("-durable=%t", n.durable),
	}
	return append(flags, n.optionFlags()...), nil
}

func (library) consistency(any) string { return "linearizable" }

func (library) options(n nodes) ([]option, error) {
	return n.settingOptions(func(k setting.Setting) string { return "--" + k.Name }), nil
}

func (library) unknownOption(ctx context.Context, n nodes) (string, error) {
	return n.unknownFlag(ctx, "--help")
}

func (library) prepare(context.Context, nodes) error { return nil }

func (library) connect(ctx context.Context, at target.Connection) (target.Client, error) {
	var endpoints []grpcEndpoint
	for _, address := range at.Endpoints {
		endpoints = append(endpoints, grpcEndpoint{address: address})
	}
	c := &frontClient{connectAll(endpoints, at.Conns)}
	if _, _, err := c.Get(ctx, nil); err != nil { // finds the leader
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// frontClient follows the leader.
type frontClient struct{ *conns }

func (c *frontClient) Put(ctx context.Context, key, value []byte) error {
	err := c.call(ctx, func(kv kvv1.KVClient) error {
		_, err := kv.Put(ctx, &kvv1.PutRequest{Key: key, Value: value})
		return err
	})
	if exceedsMessageLimit(err) {
		return target.Permanent(fmt.Errorf("a put with value-size=%s exceeds the 4MiB that the gRPC front accepts: "+
			"lower value-size (%w)", setting.Size(len(value)), err))
	}
	return err
}

func (c *frontClient) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	err = c.call(ctx, func(kv kvv1.KVClient) error {
		r, err := kv.Get(ctx, &kvv1.GetRequest{Key: key})
		value, found = r.GetValue(), r.GetFound()
		return err
	})
	return value, found, err
}

// call tries the next node if one does not lead.
func (c *frontClient) call(ctx context.Context, do func(kvv1.KVClient) error) error {
	for {
		err := c.follow(func(conn *h2.Client) error { return do(kvv1.NewKVClient(conn)) })
		if status.Code(err) != codes.FailedPrecondition || timer.Sleep(ctx, 5*time.Millisecond) != nil {
			return err
		}
	}
}
