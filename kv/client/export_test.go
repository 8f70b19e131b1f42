package client

import "time"

// SetStreamIdleTimeout sets the time after which a stream without calls is closed.
func (c *Client) SetStreamIdleTimeout(timeout time.Duration) { c.streamIdleTimeout = timeout }

// SetDiscoveryGrace sets how long the first call waits for slow endpoints.
func (c *Client) SetDiscoveryGrace(grace time.Duration) { c.discoveryGrace = grace }
