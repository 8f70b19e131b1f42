package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/internal/h2"
	"raftlab/kv/setting"
)

const (
	// probeTimeout limits a probe of one endpoint, which may be down.
	probeTimeout = 3 * time.Second
	// authenticateTimeout allows for etcd's password hashing, which is deliberately slow.
	authenticateTimeout = 10 * time.Second
)

// etcdClient calls only the endpoints that it was given. It prefers the leader, which saves a hop.
// If that endpoint becomes unavailable, it fails over to the next one, which forwards requests to
// the new leader if necessary.
type etcdClient struct {
	*etcdSession
	connection target.Connection
	notes      []string
}

func (etcd) connect(ctx context.Context, connection target.Connection) (target.Client, error) {
	c := &etcdClient{connection: connection}
	var err error
	if c.etcdSession, err = newEtcdSession(ctx, connection); err != nil {
		return nil, c.classifyError(err)
	}
	if err := c.chooseEndpoint(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// memberStatus is the outcome of the Status RPC to one endpoint.
type memberStatus struct {
	*etcdserverpb.StatusResponse
	endpoint int
	err      error
}

func (m memberStatus) isLeader() bool {
	return m.GetLeader() != 0 && m.GetLeader() == m.GetHeader().GetMemberId()
}

// isWithheld reports whether the endpoint is up but does not reveal its status to this user, as
// happens with etcd 3.6.
func (m memberStatus) isWithheld() bool {
	return isEtcdError(m.err, rpctypes.ErrGRPCPermissionDenied) || status.Code(m.err) == codes.Unimplemented
}

// statuses calls Status on all endpoints concurrently and returns the outcomes in the order of the
// endpoints. As soon as one of them satisfies stopAt, it cancels the remaining calls.
func (c *etcdClient) statuses(ctx context.Context, stopAt func(memberStatus) bool) []memberStatus {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	responses := make(chan memberStatus)
	for i := range c.endpoints {
		go func() {
			m := memberStatus{endpoint: i}
			m.err = c.withConns(ctx, func(pool *connPool) (err error) {
				maintenance := etcdserverpb.NewMaintenanceClient(pool.get(i))
				m.StatusResponse, err = maintenance.Status(ctx, &etcdserverpb.StatusRequest{})
				return err
			})
			responses <- m
		}()
	}
	members := make([]memberStatus, len(c.endpoints))
	for range members {
		m := <-responses
		members[m.endpoint] = m
		if stopAt(m) {
			cancel()
		}
	}
	return members
}

// chooseEndpoint directs calls to the leader. At --endpoints, it falls back to any endpoint that
// can serve requests.
func (c *etcdClient) chooseEndpoint(ctx context.Context) error {
	members := c.statuses(ctx, memberStatus.isLeader)
	chosen := slices.IndexFunc(members, memberStatus.isLeader)
	if chosen < 0 && c.connection.External {
		chosen = slices.IndexFunc(members, func(m memberStatus) bool {
			acceptsWrites := m.GetLeader() != 0 && !m.GetIsLearner()
			return acceptsWrites || m.isWithheld()
		})
	}
	if chosen < 0 {
		return c.noEndpointError(members)
	}
	if c.connection.External {
		c.noteEndpoint(ctx, members[chosen])
	}
	c.pool.Load().current.Store(int64(chosen))
	return nil
}

// noEndpointError explains why none of the endpoints is usable.
func (c *etcdClient) noEndpointError(members []memberStatus) error {
	var errs []error
	for _, m := range members {
		err := c.classifyError(m.err)
		switch {
		case err != nil:
		case m.GetIsLearner():
			err = errors.New("it is a learner, which does not accept writes")
		case m.GetLeader() == 0:
			err = errors.New("it has no leader")
		default:
			err = errors.New("it is a follower")
		}
		err = fmt.Errorf("endpoint %s: %w", c.connection.Endpoints[m.endpoint], err)
		if load.IsPermanent(err) { // the other endpoints would repeat the same advice
			return err
		}
		errs = append(errs, err)
	}
	isReachable := func(m memberStatus) bool { return status.Code(m.err) != codes.Unavailable }
	if c.connection.External && !slices.ContainsFunc(members, isReachable) {
		errs = append(errs, errors.New("specify etcd's client URLs, with https:// if it uses TLS and http:// if not"))
	}
	return errors.Join(errs...)
}

// noteEndpoint adds notes to the report unless the endpoint that receives the load is the leader
// and serves its metrics.
func (c *etcdClient) noteEndpoint(ctx context.Context, m memberStatus) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	name := c.connection.Endpoints[m.endpoint]
	metrics, err := scrapeEtcd(ctx, c.endpoints[m.endpoint])
	hasMetrics := err == nil
	isLeader := m.isLeader() || hasMetrics && metrics.isLeader()
	statusID := fmt.Sprintf("%x", m.GetHeader().GetMemberId())
	memberChanged := hasMetrics && m.err == nil && metrics.memberID() != statusID

	const extraHop = "puts and linearizable gets include a hop to the leader"
	switch {
	case c.isProxy(ctx, m.endpoint):
		c.addNote("endpoint %s is a proxy, not the leader: latency includes the hop through it, "+
			"and any metrics are those of one member behind it", name)
	case memberChanged:
		c.addNote("endpoint %s is a load balancer: connections may reach followers, and metrics may be missing", name)
	case isLeader:
	case !hasMetrics && m.isWithheld():
		c.addNote("endpoint %s does not reveal whether it is the leader: if not, %s", name, extraHop)
	default:
		c.addNote("endpoint %s is not the leader: %s", name, extraHop)
	}
	if !hasMetrics {
		c.addNote("endpoint %s serves no metrics, so the report lacks its CPU time, counters and stages", name)
	}
}

// isProxy reports whether an endpoint is etcd's gRPC proxy. The proxy forwards Status and the
// metrics, but lists itself as a member without an ID.
func (c *etcdClient) isProxy(ctx context.Context, endpoint int) bool {
	var list *etcdserverpb.MemberListResponse
	err := c.withConns(ctx, func(pool *connPool) (err error) {
		list, err = etcdserverpb.NewClusterClient(pool.get(endpoint)).MemberList(ctx, &etcdserverpb.MemberListRequest{})
		return err
	})
	lacksID := func(m *etcdserverpb.Member) bool { return m.GetID() == 0 }
	return err == nil && slices.ContainsFunc(list.GetMembers(), lacksID)
}

func (c *etcdClient) addNote(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

// Notes implements target.NoteReporter.
func (c *etcdClient) Notes() []string { return c.notes }

func (c *etcdClient) call(ctx context.Context, rpc func(etcdserverpb.KVClient) error) error {
	return c.classifyError(c.withConns(ctx, func(pool *connPool) error {
		return pool.callWithFailover(func(conn *h2.Client) error { return rpc(etcdserverpb.NewKVClient(conn)) })
	}))
}

func (c *etcdClient) Put(ctx context.Context, key, value []byte) error {
	err := c.call(ctx, func(kv etcdserverpb.KVClient) error {
		_, err := kv.Put(ctx, &etcdserverpb.PutRequest{Key: key, Value: value})
		return err
	})
	if !isEtcdError(err, rpctypes.ErrGRPCRequestTooLarge) && !exceedsMessageLimit(err) {
		return err
	}
	size := setting.Size(len(value))
	if c.connection.External {
		return target.Permanent(fmt.Errorf("a value of %s exceeds this cluster's --max-request-bytes "+
			"(1536KiB by default): use smaller values, or raise that flag on the servers (%w)", size, err))
	}
	limit := c.connection.Settings.(*etcdSettings).MaxRequestBytes
	return target.Permanent(fmt.Errorf("a value of %s exceeds max-request-bytes=%s: use smaller values, "+
		"or add --set max-request-bytes=%s (%w)", size, limit, suggestedSizeLimit(size), err))
}

func (c *etcdClient) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	var response *etcdserverpb.RangeResponse
	err = c.call(ctx, func(kv etcdserverpb.KVClient) (err error) {
		response, err = kv.Range(ctx, &etcdserverpb.RangeRequest{Key: key})
		return err
	})
	return firstValue(response, err)
}

// GetStale implements target.StaleGetter with serializable reads, which each member serves from its
// own database.
func (c *etcdClient) GetStale(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	var response *etcdserverpb.RangeResponse
	err = c.withConns(ctx, func(pool *connPool) error {
		return pool.callRoundRobin(func(conn *h2.Client) (err error) {
			req := &etcdserverpb.RangeRequest{Key: key, Serializable: true}
			response, err = etcdserverpb.NewKVClient(conn).Range(ctx, req)
			return err
		})
	})
	return firstValue(response, c.classifyError(err))
}

func firstValue(response *etcdserverpb.RangeResponse, err error) (value []byte, found bool, _ error) {
	if err != nil || len(response.GetKvs()) == 0 {
		return nil, false, err
	}
	return response.GetKvs()[0].GetValue(), true, nil
}

// DeletePrefix implements target.PrefixDeleter.
func (c *etcdClient) DeletePrefix(ctx context.Context, prefix []byte) error {
	end := slices.Clone(prefix)
	end[len(end)-1]++ // the first key after those with the prefix
	return c.call(ctx, func(kv etcdserverpb.KVClient) error {
		_, err := kv.DeleteRange(ctx, &etcdserverpb.DeleteRangeRequest{Key: prefix, RangeEnd: end})
		return err
	})
}

// Space implements target.SpaceReporter. It never compacts: a compaction discards the history of
// all keys, so that decision is left to the cluster's operator.
func (c *etcdClient) Space(ctx context.Context) (target.Space, error) {
	var spaces []target.Space
	var errs []error
	var revision int64
	for _, m := range c.statuses(ctx, func(memberStatus) bool { return false }) {
		revision = max(revision, m.GetHeader().GetRevision())
		space, err := c.memberSpace(ctx, m)
		if err != nil {
			// Avoid %w, which would make a denied Status permanent even though puts may be permitted.
			errs = append(errs, fmt.Errorf("endpoint %s: %s", c.connection.Endpoints[m.endpoint], err.Error()))
			continue
		}
		spaces = append(spaces, space)
	}
	if len(spaces) == 0 {
		return target.Space{}, errors.Join(errs...)
	}
	space := fullest(spaces)
	compactTo := "REVISION"
	if revision > 0 {
		compactTo = fmt.Sprint(revision)
	}
	space.Advice = "run `etcdctl compact " + compactTo + "`, which discards the history of all keys, " +
		"and then `etcdctl defrag --cluster`"
	return space, nil
}

// memberSpace returns the space of one member. If its status lacks the quota, which Status has
// reported only since etcd 3.6, it falls back to the member's metrics.
func (c *etcdClient) memberSpace(ctx context.Context, m memberStatus) (target.Space, error) {
	space := target.Space{Used: m.GetDbSize(), Quota: max(m.GetDbSizeQuota(), 0)}
	isDown := m.err != nil && !m.isWithheld()
	if space.Quota > 0 || isDown {
		return space, m.err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	metrics, err := scrapeEtcd(ctx, c.endpoints[m.endpoint])
	if err != nil {
		return space, m.err
	}
	space.Used = cmp.Or(space.Used, int64(metrics.sum("etcd_mvcc_db_total_size_in_bytes")))
	space.Quota = max(int64(metrics.sum("etcd_server_quota_backend_bytes")), 0)
	return space, nil
}
