package service

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/internal/timer"
)

// maxStaleness is how long the check waits for a write to become visible if reads may be stale.
const maxStaleness = 5 * time.Second

// Check connects, puts a key, gets it and deletes it, as far as the description has those calls.
// The error is permanent (see load.IsPermanent) if the description or the credentials are wrong.
func (s *Service) Check(ctx context.Context, connection target.Connection) error {
	return s.check(ctx, connection, []byte("raftbench-check-0"))
}

// check implements target.System.Check.
func (s *Service) check(ctx context.Context, connection target.Connection, key []byte) error {
	c, err := s.newClient(ctx, connection)
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // it always returns nil
	// A store that has just started may be slower than an attempt under load is allowed to be.
	c.attemptTimeout = 0

	value := []byte(rand.Text())
	if !c.NeedsText() {
		value = append(value, 0x00, 0xff, '\n') // a service that alters these would seem to lose writes
	}
	if err := c.checkPut(ctx, key, value); err != nil {
		if connection.External && !load.IsRejection(err) { // with a wrong error-at, the put has succeeded
			_ = c.checkDelete(ctx, key, false)
		}
		return err
	}
	err = c.checkGet(ctx, key, value)
	if err == nil {
		err = c.checkScan(ctx, key)
	}
	deleteErr := c.checkDelete(ctx, key, err == nil)
	if err = cmp.Or(err, deleteErr); err == nil {
		return nil
	}
	if connection.External && (deleteErr != nil || s.System().KeepsKeys) {
		return fmt.Errorf("%w; the key %s is left in the store", err, key)
	}
	return err
}

// checkPut puts the key. If the leader is unknown, it tries each endpoint, and later clients start
// with the one that accepted the put.
func (c *client) checkPut(ctx context.Context, key, value []byte) error {
	var errs []error
	for range c.nodes.endpoints {
		endpoint := c.nodes.connection.Endpoints[c.current.Load()]
		err := c.Put(ctx, key, value)
		if err == nil {
			c.service.checked.Store(endpoint)
			return nil
		}
		errs = append(errs, fmt.Errorf("%s failed at %s: %w", c.service.key("put"), endpoint, err))
		if load.IsPermanent(err) || c.finder != nil {
			break
		}
	}
	if _, closed := errors.AsType[noResponseError](errs[0]); closed {
		return c.nodes.unreachableError(errs)
	}
	return errors.Join(errs...)
}

func (c *client) checkGet(ctx context.Context, key, want []byte) error {
	if c.get == nil {
		return nil
	}
	s := c.service
	for start := time.Now(); ; {
		r, err := c.do(ctx, c.get, arguments{key: key}, 0)
		got, found, err := c.valueOf(r, err)
		switch {
		case err != nil:
			return fmt.Errorf("%s failed for a key that %s has just written: %w", s.key("get"), s.key("put"), err)
		case found && bytes.Equal(got, want):
			return nil
		case !s.description.StaleReads || time.Since(start) > maxStaleness:
			return target.Permanent(s.description.Get.Errorf("%s", c.describeMismatch(r, want)))
		}
		if err := timer.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// describeMismatch explains why a get did not return the value that was put.
func (c *client) describeMismatch(r reply, want []byte) string {
	get, put, valueAt := c.service.key("get"), c.service.key("put"), c.service.key("value-at")
	response := c.nodes.secrets.Redact(string(r.data))
	switch {
	case !r.found && response == "":
		return fmt.Sprintf("%s does not find the key that %s has just written: check that both calls "+
			"address the same key, and that %s is right", get, put, valueAt)
	case !r.found:
		return fmt.Sprintf("the response to %s has no value at %s %s: %.300s",
			get, valueAt, c.service.description.ValueAt, oneLine(response))
	}

	advice := "check both calls"
	switch {
	case strings.Contains(response, base64.StdEncoding.EncodeToString(want)):
		advice = "the value is in base64, so set " + valueAt + " to its path followed by :base64"
	case isJSON(response):
		advice = "set " + valueAt + " to the path of the value"
	}
	return fmt.Sprintf("%s returns %#.300q, but %s has just written %q: %s", get, response, put, want, advice)
}

func (c *client) checkScan(ctx context.Context, key []byte) error {
	if c.scan == nil || c.service.description.StaleReads {
		return nil
	}
	s := c.service
	count, err := c.Scan(ctx, key, prefixEnd(key), 1)
	if err != nil {
		return fmt.Errorf("%s failed: %w", s.key("scan"), err)
	}
	if count != 1 {
		return target.Permanent(s.description.Scan.Errorf("%s returns %d items for a range with one key and a limit "+
			"of 1: check the call and %s", s.key("scan"), count, s.key("items-at")))
	}
	return nil
}

// checkDelete deletes the key in the way that a run would. If getWorks, it checks that the key is
// gone.
func (c *client) checkDelete(ctx context.Context, key []byte, getWorks bool) error {
	d := c.service.description
	op, text, name := c.delete, d.Delete, c.service.key("delete")
	argument := key
	if c.deletePrefix != nil {
		op, text, name = c.deletePrefix, d.DeletePrefix, c.service.key("delete-prefix")
		argument = key[:len(key)-1] // the whole key would let a call pass that deletes only one key
	}
	if op == nil {
		return nil
	}
	r, err := c.do(ctx, op, arguments{key: argument, end: prefixEnd(argument)}, 0)
	if err != nil {
		return fmt.Errorf("%s failed for the key %s: %w", name, key, err)
	}
	if r.notFound {
		return target.Permanent(text.Errorf("%s of %s does not find the key that %s has just written: check that call",
			name, argument, c.service.key("put")))
	}
	if !getWorks || c.get == nil || d.StaleReads {
		return nil
	}
	// Some services report a missing key as an error, and others as an empty value.
	if value, _, _ := c.Get(ctx, key); len(value) > 0 {
		return target.Permanent(text.Errorf("the key %s still has a value after %s of %s: check that call",
			key, name, argument))
	}
	return nil
}
