package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/internal/timer"
	"raftlab/kv/setting"
)

// natsClient connects only to the endpoints that it was given. It prefers the bucket's leader, which saves a hop.
type natsClient struct {
	connection target.Connection
	access     []natsgo.Option
	endpoints  []string // the preferred one first
	notes      []string

	buckets []natsBucket
	turn    atomic.Uint64
}

// natsBucket is the bucket as seen through one connection.
type natsBucket struct {
	conn *natsConn
	kv   jetstream.KeyValue
	// leader makes gets that only the leader serves. kv makes direct gets whenever the bucket allows them.
	leader natsgo.JetStreamContext
}

func (nats) connect(ctx context.Context, at target.Connection) (target.Client, error) {
	access, err := natsAccess(at)
	if err != nil {
		return nil, target.Permanent(err)
	}
	c := &natsClient{connection: at, access: access}
	if err := c.chooseEndpoint(ctx); err != nil {
		return nil, err
	}
	// A run goes on if Space fails, but it must not ignore limits that the user pointed it to.
	if _, err := c.serverSpaces(ctx, jetstream.FileStorage); err != nil {
		return nil, target.Permanent(err)
	}
	for range max(at.Conns, 1) {
		if err := c.openBucket(ctx); err != nil {
			return nil, errors.Join(c.explain(err), c.Close())
		}
	}
	return c, nil
}

// chooseEndpoint prefers the bucket's leader or, at --endpoints, any endpoint that serves.
func (c *natsClient) chooseEndpoint(ctx context.Context) error {
	given := c.connection.Endpoints
	var info *jetstream.StreamInfo
	var errs []error
	chosen := -1
	foundLeader := false
	ask := (*natsConn).pollBucketInfo
	if c.connection.External {
		ask = (*natsConn).bucketInfo
	}
	for i, endpoint := range given {
		conn, err := dialNATS([]string{endpoint}, c.access)
		if err != nil {
			errs = append(errs, fmt.Errorf("endpoint %s: %w", endpoint, c.explain(err)))
			continue
		}
		server := conn.ConnectedServerName()
		if info == nil {
			info, err = ask(conn, ctx)
			chosen = i
		}
		conn.Close()
		if err != nil {
			return c.explain(err)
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
		return errors.New("no node leads the bucket")
	default:
		c.notes = append(c.notes, fmt.Sprintf(
			"endpoint %s is not the leader of the bucket: all operations but direct gets include a hop to the leader",
			given[chosen]))
	}
	c.endpoints = slices.Concat(given[chosen:], given[:chosen])
	return c.checkDirectGets(info)
}

func (c *natsClient) checkDirectGets(info *jetstream.StreamInfo) error {
	switch {
	case !c.connection.Settings.(*natsSettings).DirectGet:
	case !info.Config.AllowDirect:
		return target.Permanent(fmt.Errorf("direct-get=true needs a bucket that allows direct gets: leave it out, "+
			"or run `nats stream edit %s --allow-direct`", bucketStream))
	case c.connection.External && info.Config.Replicas > 1:
		c.notes = append(c.notes, "with direct-get=true, NATS routes gets to all replicas of the bucket, "+
			"whether or not they are among the endpoints")
	}
	return nil
}

func (c *natsConn) bucketInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	stream, err := c.js.Stream(ctx, bucketStream)
	if err != nil {
		return nil, c.cause(err)
	}
	return stream.CachedInfo(), nil
}

// pollBucketInfo repeats the request until one gets a response, without giving up on the earlier ones. NATS drops
// requests during an election, and a run measures how long that takes.
func (c *natsConn) pollBucketInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	var info *jetstream.StreamInfo
	var err error
	for {
		go func() {
			response, failure := c.bucketInfo(ctx)
			first.Do(func() {
				info = response
				err = failure
			})
			cancel()
		}()
		if timer.Sleep(ctx, 50*time.Millisecond) != nil {
			first.Do(func() { err = ctx.Err() })
			return info, err
		}
	}
}

func (c *natsClient) openBucket(ctx context.Context) error {
	conn, err := dialNATS(c.endpoints, c.access)
	if err != nil {
		return err
	}
	kv, kvErr := conn.js.KeyValue(ctx, bucket)
	leader, leaderErr := conn.JetStream()
	c.buckets = append(c.buckets, natsBucket{conn: conn, kv: kv, leader: leader})
	return conn.cause(errors.Join(kvErr, leaderErr))
}

// next returns the connections in turn.
func (c *natsClient) next() *natsBucket {
	if len(c.buckets) == 1 {
		return &c.buckets[0]
	}
	return &c.buckets[c.turn.Add(1)%uint64(len(c.buckets))]
}

// Notes implements target.NoteReporter.
func (c *natsClient) Notes() []string { return c.notes }

// groupDigits is the number of final digits in which the keys of a load.KeyGroupSize differ.
var groupDigits = len(strconv.Itoa(load.KeyGroupSize - 1))

// natsKey inserts dots into a key of a run at --endpoints, wherever a prefix for DeletePrefix may end: after each dash,
// and before the digits within its group. A wildcard can select keys only at a dot.
func natsKey(key []byte) string {
	dash := bytes.LastIndexByte(key, '-')
	if dash < 0 {
		return string(key)
	}
	group := max(dash+1, len(key)-groupDigits)
	return natsPrefix(key[:group]) + string(key[group:])
}

// natsPrefix returns what natsKey makes of a prefix, with the final dot.
func natsPrefix(prefix []byte) string {
	return strings.TrimSuffix(strings.ReplaceAll(string(prefix), "-", "-."), ".") + "."
}

func (c *natsClient) Put(ctx context.Context, key, value []byte) error {
	b := c.next()
	_, err := b.kv.Put(ctx, natsKey(key), value)
	if !errors.Is(err, natsgo.ErrMaxPayload) {
		return c.explain(b.conn.cause(err))
	}
	size := setting.Size(len(value))
	advice := fmt.Sprintf("add --set max-payload=%s", limitFor(size))
	if c.connection.External {
		advice = "raise max_payload on the servers"
	}
	return target.Permanent(fmt.Errorf("a put with value-size=%s exceeds max_payload=%s: lower value-size, or %s (%w)",
		size, setting.Size(b.conn.MaxPayload()), advice, err))
}

// Get reads from the bucket's leader.
func (c *natsClient) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	b := c.next()
	message, err := b.leader.GetLastMsg(bucketStream, bucketSubjects+natsKey(key), natsgo.Context(ctx))
	switch {
	case errors.Is(err, natsgo.ErrMsgNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, c.explain(b.conn.cause(err))
	}
	isDeleteMarker := message.Header.Get("KV-Operation") != "" || message.Header.Get(jetstream.MarkerReasonHeader) != ""
	return message.Data, !isDeleteMarker, nil
}

// GetStale implements target.StaleGetter with direct gets, which any replica serves.
func (c *natsClient) GetStale(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	b := c.next()
	entry, err := b.kv.Get(ctx, natsKey(key))
	switch {
	case errors.Is(err, jetstream.ErrKeyNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, c.explain(b.conn.cause(err))
	}
	return entry.Value(), true, nil
}

// DeletePrefix implements target.PrefixDeleter. Unlike deleting keys, a purge leaves no markers in the bucket, and
// works when the bucket is full. It has a connection of its own, because a denied request closes a connection.
func (c *natsClient) DeletePrefix(ctx context.Context, prefix []byte) error {
	conn, err := dialNATS(c.endpoints, c.access)
	if err != nil {
		return c.explain(err)
	}
	defer conn.Close()
	stream, err := conn.js.Stream(ctx, bucketStream)
	if err == nil {
		err = stream.Purge(ctx, jetstream.WithPurgeSubject(bucketSubjects+natsPrefix(prefix)+">"))
	}
	return c.explain(conn.cause(err))
}

// Space implements target.SpaceReporter with the tightest of the bucket's, the account's and the servers' limits.
func (c *natsClient) Space(ctx context.Context) (target.Space, error) {
	conn, err := dialNATS(c.endpoints, c.access)
	if err != nil {
		return target.Space{}, c.explain(err)
	}
	defer conn.Close()
	info, err := conn.bucketInfo(ctx)
	if err != nil {
		return target.Space{}, c.explain(err)
	}
	limits, err := c.serverSpaces(ctx, info.Config.Storage)
	if err != nil {
		return target.Space{}, err
	}
	// A server reserves a bucket's maximum size. Without one, the server's own limit counts, which may be unknown.
	if info.Config.MaxBytes > 0 || len(limits) == 0 {
		limits = append(limits, target.Space{Used: int64(info.State.Bytes), Quota: max(info.Config.MaxBytes, 0)})
	}
	if account, err := conn.js.AccountInfo(ctx); err == nil { // a user may lack the permission
		if space := accountSpace(account, info.Config); space.Quota > 0 {
			limits = append(limits, space)
		}
	}
	space := leastFree(limits)
	space.OverwritesInPlace = info.Config.MaxMsgsPerSubject == 1
	if !space.OverwritesInPlace {
		space.Advice = "check with `nats kv status " + bucket + "` that the run's purge has removed the keys' history"
	}
	return space, nil
}

// accountSpace returns the account's limit for the bucket, in bytes of one replica. Quota is 0 without a limit.
func accountSpace(account *jetstream.AccountInfo, config jetstream.StreamConfig) target.Space {
	replicas := int64(max(config.Replicas, 1))
	tier, tiered := account.Tiers[fmt.Sprintf("R%d", replicas)]
	if !tiered {
		tier = account.Tier
	}
	space := target.Space{Used: int64(tier.Store), Quota: tier.Limits.MaxStore}
	if config.Storage == jetstream.MemoryStorage {
		space = target.Space{Used: int64(tier.Memory), Quota: tier.Limits.MaxMemory}
	}
	// Usage counts every replica. So does an account's limit, but not that of a tier.
	space.Used /= replicas
	if !tiered {
		space.Quota /= replicas
	}
	space.Quota = max(space.Quota, 0)
	return space
}

// serverSpaces reads the servers' storage limits from their monitoring port, since clients can't ask for them.
// It is an error if monitor-port is set and no host responds.
func (c *natsClient) serverSpaces(ctx context.Context, storage jetstream.StorageType) ([]target.Space, error) {
	port := c.connection.Settings.(*natsSettings).MonitorPort
	if port == 0 {
		return nil, nil
	}
	var spaces []target.Space
	var errs []error
	for _, endpoint := range c.endpoints {
		_, address := target.SplitEndpoint(endpoint)
		host, _, _ := net.SplitHostPort(address) // the command line has checked it
		space, err := serverSpace(ctx, net.JoinHostPort(host, strconv.Itoa(port)), storage)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		spaces = append(spaces, space)
	}
	if len(spaces) == 0 {
		return nil, fmt.Errorf("monitor-port=%d must be the servers' http_port: %w", port, errors.Join(errs...))
	}
	return spaces, nil
}

func serverSpace(ctx context.Context, address string, storage jetstream.StorageType) (target.Space, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/jsz", nil)
	if err != nil {
		return target.Space{}, err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // without the environment's proxy
	resp, err := client.Do(req)
	if err != nil {
		return target.Space{}, err
	}
	defer resp.Body.Close() //nolint:errcheck // nothing was written
	var jsz struct {
		Memory  int64 `json:"memory"`
		Storage int64 `json:"storage"`
		Config  struct {
			MaxMemory  int64 `json:"max_memory"`
			MaxStorage int64 `json:"max_storage"`
		} `json:"config"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&jsz); err != nil {
		return target.Space{}, fmt.Errorf("%s: %s: %w", req.URL, resp.Status, err)
	}
	if storage == jetstream.MemoryStorage {
		return target.Space{Used: jsz.Memory, Quota: max(jsz.Config.MaxMemory, 0)}, nil
	}
	return target.Space{Used: jsz.Storage, Quota: max(jsz.Config.MaxStorage, 0)}, nil
}

// JetStream's error codes that its client has no names for.
const (
	natsAccountFull     jetstream.ErrorCode = 10002
	natsServerFull      jetstream.ErrorCode = 10023
	natsMemoryFull      jetstream.ErrorCode = 10028
	natsStorageFull     jetstream.ErrorCode = 10047
	natsMessageTooLarge jetstream.ErrorCode = 10054
	natsStoreFailed     jetstream.ErrorCode = 10077
)

// explain marks the errors that no retry can fix, and says what to do about them.
func (c *natsClient) explain(err error) error {
	if err == nil {
		return nil
	}
	var code jetstream.ErrorCode
	if rejection, ok := errors.AsType[*jetstream.APIError](err); ok {
		code = rejection.ErrorCode
	}
	var advice string
	switch {
	case isNATSAuthError(err):
		advice = "NATS requires other credentials: " + natsCredentials
	case errors.Is(err, natsgo.ErrPermissionViolation):
		advice = "the user must be permitted to publish to " + bucketSubjects + "> and $JS.API.>, " +
			"and to subscribe to _INBOX.>"
	case isCertificateError(err), errors.Is(err, natsgo.ErrSecureConnWanted):
		advice = "TLS failed: check tlsca, tlscert and tlskey, or NATS_CA, NATS_CERT and NATS_KEY"
	case errors.Is(err, jetstream.ErrStreamNotFound):
		advice = fmt.Sprintf("there is no bucket %s: create it with `nats kv add %s --replicas 3`", bucket, bucket)
	case code == natsMessageTooLarge:
		advice = "value-size exceeds the bucket's maximum value size: lower value-size, or raise that limit"
	case code == natsStoreFailed && strings.Contains(err.Error(), "maximum bytes"):
		advice = "the bucket is full: lower keys or value-size, or raise the bucket's maximum size"
	case code == natsAccountFull:
		advice = "the account's storage is full: lower keys or value-size, or raise the account's JetStream limits"
	case code == natsServerFull, code == natsMemoryFull, code == natsStorageFull:
		advice = "the server's storage is full: lower keys or value-size, or raise max_file_store or max_memory_store"
	default:
		return err
	}
	return target.Permanent(fmt.Errorf("%s (%w)", advice, err))
}

func (c *natsClient) Close() error {
	for _, b := range c.buckets {
		b.conn.Close()
	}
	return nil
}
