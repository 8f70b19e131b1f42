package raftbench

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSimulationRejectsWhatNeedsRealTime(t *testing.T) {
	const noProfiles = " has no effect with topology=simulated"
	for _, tt := range []struct{ file, flags, want string }{
		{file: "fixed: {gogc: 50}", flags: "--gogc 50", want: "gogc=50 has no effect without real time"},
		{file: "vary: {gomaxprocs: [1, 2]}", flags: "--gomaxprocs 1,2", want: "gomaxprocs=1,2 has no effect"},
		{file: "fixed: {memory-limit: 1GiB}", flags: "--memory-limit 1GiB", want: "memory-limit=1GiB has no effect"},
		{file: "fixed: {gogc@2: 50}", flags: "--set gogc@2=50", want: "topology=processes"},
		{file: "fixed: {server-bin: old}", flags: "--server-bin old", want: "server-bin=old has no effect"},
		{file: "fixed: {target: etcd}", flags: "--target etcd", want: "does not support topology=simulated"},
		{file: "fixed: {events: pause leader at 1s for 100ms}", want: "pausing a node requires topology=processes"},
		{file: "metric: memory", flags: "--metric memory", want: "metric memory requires topology=processes"},
		{file: "metric: leader-cpu", flags: "--metric leader-cpu", want: "leader-cpu requires topology=processes"},
		{file: "measure: {slices: long}", flags: "--slices long", want: "slices=long has no effect"},
		{file: "measure: {profile-kind: cpu}", flags: "--profile-kind cpu", want: "profile-kind=cpu" + noProfiles},
		{file: "measure: {profile-duration: 2s}", flags: "--profile-duration 2s", want: "duration=2s" + noProfiles},
		{file: "measure: {profile-variants: all}", flags: "--profile-variants all", want: "variants=all" + noProfiles},
		{flags: "--profile cpu", want: "--profile cpu" + noProfiles},
	} {
		if tt.file != "" {
			_, _, err := expandWith(t, "include: [{topology: simulated, link-delay: 1ms}]\n"+tt.file, "")
			assert.ErrorContains(t, err, tt.want, tt.file)
		}
		if tt.flags != "" {
			_, _, err := expandWith(t, "", "--topology simulated --link-delay 1ms "+tt.flags)
			assert.ErrorContains(t, err, tt.want, tt.flags)
		}
	}

	const both = "--topology processes,simulated "
	_, _, err := expandWith(t, "", both+"--link-delay 1ms --gogc 50 --profile-kind mutex")
	assert.NoError(t, err, "these apply to the variant in real time")
	_, _, err = expandWith(t, "", both)
	assert.ErrorContains(t, err, "no variant can run with topology=simulated: a closed loop")
	_, _, err = expandWith(t, "", both+"--link-delay 1ms --max-regression 2%")
	assert.ErrorContains(t, err, "--max-regression cannot compare topology=simulated")
}
