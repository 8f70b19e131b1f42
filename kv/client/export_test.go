package client

import "time"

// SetStreamIdleTimeout makes streams end after this time without calls.
func (c *Client) SetStreamIdleTimeout(after time.Duration) { c.streamIdleTimeout = after }

// SetDiscoveryGrace sets how long the first call waits for endpoints that answer late.
func (c *Client) SetDiscoveryGrace(grace time.Duration) { c.discoveryGrace = grace }
