package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	// probeTimeout limits a question about one endpoint, which may be down.
	probeTimeout = 3 * time.Second
	// authenticateTimeout allows for etcd's password hashing, which is slow on purpose.
	authenticateTimeout = 10 * time.Second
)

// etcdClient calls only the endpoints that it was given. It prefers the leader, which saves a hop, and moves to the
// next endpoint once one is gone: a follower forwards calls to the new leader.
type etcdClient struct {
	*etcdSession
	connection target.Connection
	notes      []string
}

func (etcd) connect(ctx context.Context, at target.Connection) (target.Client, error) {
	c := &etcdClient{connection: at}
	var err error
	if c.etcdSession, err = newEtcdSession(ctx, at); err != nil {
		return nil, c.explain(err)
	}
	if err := c.chooseEndpoint(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// memberStatus is an endpoint's response to Status.
type memberStatus struct {
	*etcdserverpb.StatusResponse
	endpoint int
	err      error
}

func (m memberStatus) leads() bool {
	return m.GetLeader() != 0 && m.GetLeader() == m.GetHeader().GetMemberId()
}

// withheld reports whether the endpoint is up but doesn't give its status to this user, as etcd 3.6 does.
func (m memberStatus) withheld() bool {
	return isEtcdError(m.err, rpctypes.ErrGRPCPermissionDenied) || status.Code(m.err) == codes.Unimplemented
}

// statuses asks all endpoints at once and returns the responses in the order of the endpoints. It cancels the other
// calls as soon as one response is enough.
func (c *etcdClient) statuses(ctx context.Context, enough func(memberStatus) bool) []memberStatus {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	responses := make(chan memberStatus)
	for i := range c.endpoints {
		go func() {
			m := memberStatus{endpoint: i}
			m.err = c.use(ctx, func(all *conns) (err error) {
				m.StatusResponse, err = etcdserverpb.NewMaintenanceClient(all.to(i)).Status(ctx, &etcdserverpb.StatusRequest{})
				return err
			})
			responses <- m
		}()
	}
	members := make([]memberStatus, len(c.endpoints))
	for range members {
		m := <-responses
		members[m.endpoint] = m
		if enough(m) {
			cancel()
		}
	}
	return members
}

// chooseEndpoint directs calls to the leader or, at --endpoints, to any endpoint that serves.
func (c *etcdClient) chooseEndpoint(ctx context.Context) error {
	members := c.statuses(ctx, memberStatus.leads)
	chosen := slices.IndexFunc(members, memberStatus.leads)
	if chosen < 0 && c.connection.External {
		chosen = slices.IndexFunc(members, func(m memberStatus) bool {
			return m.GetLeader() != 0 && !m.GetIsLearner() || m.withheld()
		})
	}
	if chosen < 0 {
		return c.noEndpointError(members)
	}
	if c.connection.External {
		c.describe(ctx, members[chosen])
	}
	c.current.Load().at.Store(int64(chosen))
	return nil
}

func (c *etcdClient) noEndpointError(members []memberStatus) error {
	var errs []error
	for _, m := range members {
		err := c.explain(m.err)
		switch {
		case err != nil:
		case m.GetIsLearner():
			err = errors.New("it is a learner, which takes no writes")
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
	responds := func(m memberStatus) bool { return status.Code(m.err) != codes.Unavailable }
	if c.connection.External && !slices.ContainsFunc(members, responds) {
		errs = append(errs, errors.New("give etcd's client URLs, with https:// if it uses TLS and http:// if not"))
	}
	return errors.Join(errs...)
}

// describe notes how the endpoint that gets the load differs from a leader with metrics.
func (c *etcdClient) describe(ctx context.Context, m memberStatus) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	name := c.connection.Endpoints[m.endpoint]
	metrics, err := scrapeEtcd(ctx, c.endpoints[m.endpoint])
	leads := m.leads() || err == nil && metrics.leads()
	changesMember := err == nil && m.err == nil && metrics.memberID() != fmt.Sprintf("%x", m.GetHeader().GetMemberId())
	const hop = "puts and linearizable gets include a hop to the leader"
	switch {
	case c.isProxy(ctx, m.endpoint):
		c.note("endpoint %s is a proxy, not the leader: latency includes the hop through it, "+
			"and any metrics are those of one member behind it", name)
	case changesMember:
		c.note("endpoint %s is a load balancer: connections may reach followers, and metrics may be missing", name)
	case leads:
	case err != nil && m.withheld():
		c.note("endpoint %s doesn't say whether it is the leader: if not, %s", name, hop)
	default:
		c.note("endpoint %s is not the leader: %s", name, hop)
	}
	if err != nil {
		c.note("endpoint %s serves no metrics of an etcd member: the report lacks its CPU time, counters and stages", name)
	}
}

// isProxy recognizes etcd's gRPC proxy, which passes on Status and metrics but lists itself as a member without an ID.
func (c *etcdClient) isProxy(ctx context.Context, endpoint int) bool {
	var list *etcdserverpb.MemberListResponse
	err := c.use(ctx, func(all *conns) (err error) {
		list, err = etcdserverpb.NewClusterClient(all.to(endpoint)).MemberList(ctx, &etcdserverpb.MemberListRequest{})
		return err
	})
	return err == nil && slices.ContainsFunc(list.GetMembers(), func(m *etcdserverpb.Member) bool { return m.GetID() == 0 })
}

func (c *etcdClient) note(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

// Notes implements target.NoteReporter.
func (c *etcdClient) Notes() []string { return c.notes }

func (c *etcdClient) call(ctx context.Context, do func(etcdserverpb.KVClient) error) error {
	return c.explain(c.use(ctx, func(all *conns) error {
		return all.follow(func(conn *h2.Client) error { return do(etcdserverpb.NewKVClient(conn)) })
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
		return target.Permanent(fmt.Errorf("a put with value-size=%s exceeds this cluster's --max-request-bytes "+
			"(1536KiB by default): lower value-size, or raise that flag on the servers (%w)", size, err))
	}
	limit := c.connection.Settings.(*etcdSettings).MaxRequestBytes
	return target.Permanent(fmt.Errorf("a put with value-size=%s exceeds max-request-bytes=%s: lower value-size, "+
		"or add --set max-request-bytes=%s (%w)", size, limit, limitFor(size), err))
}

func (c *etcdClient) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	var response *etcdserverpb.RangeResponse
	err = c.call(ctx, func(kv etcdserverpb.KVClient) (err error) {
		response, err = kv.Range(ctx, &etcdserverpb.RangeRequest{Key: key})
		return err
	})
	return firstValue(response, err)
}

// GetStale implements target.StaleGetter with serializable reads, which each member serves from its own database.
func (c *etcdClient) GetStale(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	var response *etcdserverpb.RangeResponse
	err = c.use(ctx, func(all *conns) error {
		return all.spread(func(conn *h2.Client) (err error) {
			response, err = etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{Key: key, Serializable: true})
			return err
		})
	})
	return firstValue(response, c.explain(err))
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

// Space implements target.SpaceReporter. It only reads: a compaction discards the history of all keys, so it is for the
// cluster's owner to decide.
func (c *etcdClient) Space(ctx context.Context) (target.Space, error) {
	var known []target.Space
	var errs []error
	var revision int64
	for _, m := range c.statuses(ctx, func(memberStatus) bool { return false }) {
		revision = max(revision, m.GetHeader().GetRevision())
		space, err := c.spaceOf(ctx, m)
		if err != nil {
			// Without %w, a denied Status doesn't count as permanent: puts may well be permitted.
			errs = append(errs, fmt.Errorf("endpoint %s: %s", c.connection.Endpoints[m.endpoint], err.Error()))
			continue
		}
		known = append(known, space)
	}
	if len(known) == 0 {
		return target.Space{}, errors.Join(errs...)
	}
	fullest := leastFree(known)
	upTo := "REVISION"
	if revision > 0 {
		upTo = fmt.Sprint(revision)
	}
	fullest.Advice = "run `etcdctl compact " + upTo + "`, which discards the history of all keys, " +
		"and then `etcdctl defrag --cluster`"
	return fullest, nil
}

// spaceOf completes a member's status from its metrics: Status has had the quota only since etcd 3.6.
func (c *etcdClient) spaceOf(ctx context.Context, m memberStatus) (target.Space, error) {
	space := target.Space{Used: m.GetDbSize(), Quota: max(m.GetDbSizeQuota(), 0)}
	if space.Quota > 0 || m.err != nil && !m.withheld() {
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

// explain marks the errors that no retry can fix, and says what to do about them.
func (c *etcdClient) explain(err error) error {
	var advice string
	switch {
	case err == nil:
		return nil
	case isEtcdError(err, rpctypes.ErrGRPCUserEmpty):
		advice = "etcd requires a user: " + etcdCredentials
	case isEtcdError(err, rpctypes.ErrGRPCAuthFailed):
		advice = "etcd rejects the user or the password: " + etcdCredentials
	case isEtcdError(err, rpctypes.ErrGRPCPermissionDenied):
		advice = "the user's roles must permit reading and writing the run's keys: " +
			"grant that with `etcdctl role grant-permission ROLE --prefix readwrite ''`"
	case isEtcdError(err, rpctypes.ErrGRPCNoSpace) && c.connection.External:
		advice = "etcd has reached its quota: free space with `etcdctl compact REVISION` and " +
			"`etcdctl defrag --cluster`, and then run `etcdctl alarm disarm`"
	case isEtcdError(err, rpctypes.ErrGRPCNoSpace):
		advice = fmt.Sprintf("etcd keeps every revision and has reached its quota of %s: lower --duration, "+
			"value-size or rate", etcdQuota)
	case isCertificateError(err):
		advice = "TLS failed: check cacert, cert and key, or ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY"
	default:
		return err
	}
	return target.Permanent(fmt.Errorf("%s (%w)", advice, err))
}

// isCertificateError looks at the message, which is all that a gRPC status keeps of the cause.
func isCertificateError(err error) bool {
	return strings.Contains(err.Error(), "x509: ") || strings.Contains(err.Error(), "remote error: tls: ")
}
