package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/kv/setting"
)

// The tune command may change every other setting that has candidate values.
func TestGuarantees(t *testing.T) {
	guarantees := map[string][]string{}
	for _, system := range systems() {
		for _, s := range setting.List(system.Settings) {
			if s.AffectsGuarantee {
				guarantees[system.Name] = append(guarantees[system.Name], s.Name)
			}
		}
	}
	assert.Equal(t, map[string][]string{
		"nats":       {"direct-get", "no-fast-producer-stall", "history"},
		"hashicorp":  {"heartbeat-timeout"},
		"dragonboat": {"rtt-millisecond"},
	}, guarantees)
}
