package arithmetic_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/arithmetic"
)

const otherStore = "target=toy topology=simulated value-size=1000 "

func TestCeilingsOfAnyRaft(t *testing.T) {
	cases := []ceilingCase{
		{longLink + slowDisk, "clients", 100 / 0.020},
		{longLink + slowDisk + "client-delay=5ms think-time=10ms", "clients", 100 / 0.040},
		{longLink + slowDisk + "link-delay@3=50ms", "clients", 100 / 0.020},
		{longLink + slowDisk + "disk-delay@1=100ms", "clients", 100 / 0.020}, // two followers are a majority
		{longLink + slowDisk + "disk-delay@1=100ms nodes=2", "clients", 100 / 0.100},
		{longLink + slowDisk + "nodes=1", "clients", 100 / 0.010},
		{longLink + slowDisk + mixed, "clients", 100 / 0.010},
		{longLink + "op=get", "clients", 0}, // it may have a lease

		{"link-bandwidth=1MB/s", "link-bandwidth", 1000},
		{"link-bandwidth=1MB/s value-compressibility=0.5", "link-bandwidth", 2000},
		{"link-bandwidth=1MB/s " + mixed, "link-bandwidth", 2000},
		{"link-bandwidth@3=1MB/s", "link-bandwidth@3", 0},
		{"nic-bandwidth=1MB/s", "nic-bandwidth", 500},
		{"nic-bandwidth=1MB/s op=get", "nic-bandwidth", 1000},
		{"storage=wal disk-bandwidth=1MB/s", "disk-bandwidth", 1000},
		{"storage=wal disk-bandwidth@1=1MB/s", "disk-bandwidth@1", 0},
		{"disk-bandwidth=1MB/s", "disk-bandwidth", 0},
	}
	for i := range cases {
		cases[i].settings = otherStore + cases[i].settings
	}
	checkCeilings(t, cases)
}

func TestArithmeticOfAnotherStoreAssumesNoDesign(t *testing.T) {
	const hardware = puts + otherStore + longLink + slowDisk + "link-loss=0.01 link-bandwidth=1Gbit/s "
	s := specOf(t, hardware)
	want := arithmetic.Of(s)
	var settings []string
	for _, c := range want.Ceilings {
		settings = append(settings, c.Setting)
	}
	assert.Equal(t, []string{"clients", "link-bandwidth"}, settings)

	s = specOf(t, hardware+serial+unary+linger+"compression=zstd sync=never batch=1")
	assert.NoError(t, s.Events.UnmarshalText([]byte("kill follower at 1s; restart killed at 2s")))
	assert.Equal(t, want, arithmetic.Of(s))
}
