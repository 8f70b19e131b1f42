package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/target"
)

// monitorTimeout limits a request to the monitoring port of a server, which may be down.
const monitorTimeout = 3 * time.Second

// Space implements target.SpaceReporter with the tightest of the bucket's, the account's and the
// servers' limits.
func (c *natsClient) Space(ctx context.Context) (target.Space, error) {
	conn, err := dialNATS(c.endpoints, c.authOptions)
	if err != nil {
		return target.Space{}, c.classifyError(err)
	}
	defer conn.Close()
	info, err := conn.bucketInfo(ctx)
	if err != nil {
		return target.Space{}, c.classifyError(err)
	}
	limits, err := c.serverSpaces(ctx, info.Config.Storage)
	if err != nil {
		return target.Space{}, err
	}
	// A server reserves the bucket's maximum size up front. If the bucket has none, the server's own
	// limit applies, which may be unknown.
	if info.Config.MaxBytes > 0 || len(limits) == 0 {
		limits = append(limits, target.Space{Used: int64(info.State.Bytes), Quota: max(info.Config.MaxBytes, 0)})
	}
	if account, err := conn.js.AccountInfo(ctx); err == nil { // the user may lack permission
		if space := accountSpace(account, info.Config); space.Quota > 0 {
			limits = append(limits, space)
		}
	}
	space := fullest(limits)
	space.OverwritesInPlace = info.Config.MaxMsgsPerSubject == 1
	if !space.OverwritesInPlace {
		space.Advice = "check with `nats kv status " + bucket + "` that the run's purge has removed the keys' history"
	}
	return space, nil
}

// accountSpace returns the account's usage and limit, in bytes per replica of the bucket. Quota is
// 0 if the account has no limit.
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
	// The usage and an account-wide limit cover all replicas, whereas a tier's limit is per replica.
	space.Used /= replicas
	if !tiered {
		space.Quota /= replicas
	}
	space.Quota = max(space.Quota, 0)
	return space
}

// serverSpaces reads the servers' storage limits from their monitoring port, because the client
// protocol does not expose them. It fails if monitor-port is set and no host responds.
func (c *natsClient) serverSpaces(ctx context.Context, storage jetstream.StorageType) ([]target.Space, error) {
	port := c.connection.Settings.(*natsSettings).MonitorPort
	if port == 0 {
		return nil, nil
	}
	var spaces []target.Space
	var errs []error
	for _, endpoint := range c.endpoints {
		_, address := target.SplitEndpoint(endpoint)
		host, _, _ := net.SplitHostPort(address) // raftbench has validated the endpoint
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
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/jsz", nil)
	if err != nil {
		return target.Space{}, err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // ignores HTTP_PROXY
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
