package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// natsClient connects only to the endpoints that it was given. It prefers the bucket's leader,
// which saves a hop.
type natsClient struct {
	connection  target.Connection
	authOptions []natsgo.Option
	endpoints   []string // in order of preference
	notes       []string

	buckets []natsBucket
	counter atomic.Uint64
}

// natsBucket is the bucket as seen through one connection.
type natsBucket struct {
	conn *natsConn
	kv   jetstream.KeyValue
	// leader sends gets that only the leader serves. kv cannot do that, because it uses direct gets
	// whenever the bucket allows them.
	leader natsgo.JetStreamContext
}

func (nats) connect(ctx context.Context, connection target.Connection) (target.Client, error) {
	authOptions, err := natsAuthOptions(connection)
	if err != nil {
		return nil, target.Permanent(err)
	}
	c := &natsClient{connection: connection, authOptions: authOptions}
	if err := c.chooseEndpoint(ctx); err != nil {
		return nil, err
	}
	// A run continues if Space fails, so check monitor-port now: the limits that the user asked it to
	// respect must not be ignored.
	if _, err := c.serverSpaces(ctx, jetstream.FileStorage); err != nil {
		return nil, target.Permanent(err)
	}
	for range max(connection.Conns, 1) {
		if err := c.openBucket(ctx); err != nil {
			return nil, errors.Join(c.classifyError(err), c.Close())
		}
	}
	return c, nil
}

// chooseEndpoint orders the endpoints so that the bucket's leader comes first. At --endpoints, it
// falls back to any endpoint that can serve requests.
func (c *natsClient) chooseEndpoint(ctx context.Context) error {
	endpoints := c.connection.Endpoints
	var info *jetstream.StreamInfo
	var errs []error
	chosen := -1
	foundLeader := false
	getInfo := (*natsConn).pollBucketInfo
	if c.connection.External {
		getInfo = (*natsConn).bucketInfo
	}
	for i, endpoint := range endpoints {
		conn, err := dialNATS([]string{endpoint}, c.authOptions)
		if err != nil {
			errs = append(errs, fmt.Errorf("endpoint %s: %w", endpoint, c.classifyError(err)))
			continue
		}
		server := conn.ConnectedServerName()
		if info == nil {
			info, err = getInfo(conn, ctx)
			chosen = i
		}
		conn.Close()
		if err != nil {
			return c.classifyError(err)
		}
		standalone := info.Cluster == nil || info.Cluster.Name == ""
		if standalone || info.Cluster.Leader == server {
			chosen = i
			foundLeader = true
			break
		}
	}
	switch {
	case info == nil:
		return errors.Join(errs...)
	case foundLeader:
	case info.Cluster.Leader == "" || !c.connection.External:
		return errors.New("the bucket has no leader")
	default:
		c.notes = append(c.notes, fmt.Sprintf(
			"endpoint %s is not the leader of the bucket: all operations except direct gets include a hop to the leader",
			endpoints[chosen]))
	}
	c.endpoints = slices.Concat(endpoints[chosen:], endpoints[:chosen])
	return c.checkDirectGets(info)
}

// checkDirectGets checks that the bucket supports direct-get=true, if that is set.
func (c *natsClient) checkDirectGets(info *jetstream.StreamInfo) error {
	switch {
	case !c.connection.Settings.(*natsSettings).DirectGet:
	case !info.Config.AllowDirect:
		return target.Permanent(fmt.Errorf("direct-get=true requires a bucket that allows direct gets: omit it, "+
			"or run `nats stream edit %s --allow-direct`", bucketStream))
	case c.connection.External && info.Config.Replicas > 1:
		c.notes = append(c.notes, "with direct-get=true, NATS routes gets to all replicas of the bucket, "+
			"whether or not they are among the endpoints")
	}
	return nil
}

func (c *natsClient) openBucket(ctx context.Context) error {
	conn, err := dialNATS(c.endpoints, c.authOptions)
	if err != nil {
		return err
	}
	kv, kvErr := conn.js.KeyValue(ctx, bucket)
	leader, leaderErr := conn.JetStream()
	c.buckets = append(c.buckets, natsBucket{conn: conn, kv: kv, leader: leader})
	return conn.cause(errors.Join(kvErr, leaderErr))
}

// nextBucket returns the connections in round-robin order.
func (c *natsClient) nextBucket() *natsBucket {
	if len(c.buckets) == 1 {
		return &c.buckets[0]
	}
	return &c.buckets[c.counter.Add(1)%uint64(len(c.buckets))]
}

// Notes implements target.NoteReporter.
func (c *natsClient) Notes() []string { return c.notes }

// groupDigits is the number of trailing digits in which the keys of one group differ (see
// load.KeyGroupSize).
var groupDigits = len(strconv.Itoa(load.KeyGroupSize - 1))

// natsKey converts a key of a run at --endpoints to a subject. A wildcard matches only at a dot, so
// natsKey inserts one wherever a prefix for DeletePrefix may end: after each dash, and before the
// digits that vary within a group.
func natsKey(key []byte) string {
	dash := bytes.LastIndexByte(key, '-')
	if dash < 0 {
		return string(key)
	}
	group := max(dash+1, len(key)-groupDigits)
	return natsPrefix(key[:group]) + string(key[group:])
}

// natsPrefix converts a key prefix as natsKey does, including the trailing dot.
func natsPrefix(prefix []byte) string {
	return strings.TrimSuffix(strings.ReplaceAll(string(prefix), "-", "-."), ".") + "."
}

func (c *natsClient) Put(ctx context.Context, key, value []byte) error {
	b := c.nextBucket()
	_, err := b.kv.Put(ctx, natsKey(key), value)
	if !errors.Is(err, natsgo.ErrMaxPayload) {
		return c.classifyError(b.conn.cause(err))
	}
	size := setting.Size(len(value))
	advice := fmt.Sprintf("add --set max-payload=%s", suggestedSizeLimit(size))
	if c.connection.External {
		advice = "raise max_payload on the servers"
	}
	return target.Permanent(fmt.Errorf("a value of %s exceeds max_payload=%s: use smaller values, or %s (%w)",
		size, setting.Size(b.conn.MaxPayload()), advice, err))
}

// Get reads from the bucket's leader.
func (c *natsClient) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	b := c.nextBucket()
	message, err := b.leader.GetLastMsg(bucketStream, bucketSubjects+natsKey(key), natsgo.Context(ctx))
	switch {
	case errors.Is(err, natsgo.ErrMsgNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, c.classifyError(b.conn.cause(err))
	}
	isDeleteMarker := message.Header.Get("KV-Operation") != "" ||
		message.Header.Get(jetstream.MarkerReasonHeader) != ""
	return message.Data, !isDeleteMarker, nil
}

// GetStale implements target.StaleGetter with direct gets, which any replica serves.
func (c *natsClient) GetStale(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	b := c.nextBucket()
	entry, err := b.kv.Get(ctx, natsKey(key))
	switch {
	case errors.Is(err, jetstream.ErrKeyNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, c.classifyError(b.conn.cause(err))
	}
	return entry.Value(), true, nil
}

// DeletePrefix implements target.PrefixDeleter by purging the subjects. Unlike deleting keys, a
// purge leaves no delete markers and works even if the bucket is full. It uses a separate
// connection, because a denied request closes its connection.
func (c *natsClient) DeletePrefix(ctx context.Context, prefix []byte) error {
	conn, err := dialNATS(c.endpoints, c.authOptions)
	if err != nil {
		return c.classifyError(err)
	}
	defer conn.Close()
	stream, err := conn.js.Stream(ctx, bucketStream)
	if err == nil {
		err = stream.Purge(ctx, jetstream.WithPurgeSubject(bucketSubjects+natsPrefix(prefix)+">"))
	}
	return c.classifyError(conn.cause(err))
}

func (c *natsClient) Close() error {
	for _, b := range c.buckets {
		b.conn.Close()
	}
	return nil
}
