package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

const (
	bucket = "bench"
	// JetStream stores a bucket as a stream, with a subject for each key.
	bucketStream   = "KV_" + bucket
	bucketSubjects = "$KV." + bucket + "."

	natsMaxReplicas = 5
)

// nats implements store with a JetStream key-value bucket.
type nats struct{}

// natsSettings mirror the configuration of nats-server, the options of the bucket, and the flags of
// the NATS CLI.
type natsSettings struct {
	Bin       cluster.Program `setting:"nats-bin" usage:"nats-server executable (default: on PATH, then next to this program)"`
	DirectGet bool            `setting:"direct-get" guarantee:"true" needs:"op=get,rmw,mixed" default:"false" usage:"any replica serves a get, possibly with a stale value; if false, only the leader does, without a quorum check"`

	User         target.UserName       `setting:"user" needs:"topology=external" usage:"user name for --endpoints (default: NATS_USER)"`
	PasswordFile target.CredentialFile `setting:"password-file" needs:"topology=external" usage:"file with the user's password (default: the password in NATS_PASSWORD)"`
	TokenFile    target.CredentialFile `setting:"token-file" needs:"topology=external" usage:"file with a token for --endpoints (default: the token in NATS_TOKEN)"`
	Creds        target.CredentialFile `setting:"creds" needs:"topology=external" usage:"user credentials file for --endpoints (default: NATS_CREDS)"`
	NKey         target.CredentialFile `setting:"nkey" needs:"topology=external" usage:"NKey seed file for --endpoints (default: NATS_NKEY)"`
	TLSCA        target.CredentialFile `setting:"tlsca" needs:"topology=external" usage:"CA file for --endpoints (default: NATS_CA)"`
	TLSCert      target.CredentialFile `setting:"tlscert" needs:"topology=external" usage:"client certificate file for --endpoints (default: NATS_CERT)"`
	TLSKey       target.CredentialFile `setting:"tlskey" needs:"topology=external" usage:"private key file for tlscert (default: NATS_KEY)"`
	MonitorPort  int                   `setting:"monitor-port" needs:"topology=external" default:"0" max:"65535" usage:"HTTP monitoring port on the hosts of --endpoints, such as 8222, to read the servers' storage limits; 0 for none"`

	PoolSize    int          `setting:"route-pool" needs:"nodes=2,3,4,5" default:"3" min:"1" max:"100" try:"1,8" usage:"number of route connections between two servers" source:"cluster.pool_size"`
	Compression string       `setting:"route-compression" needs:"nodes=2,3,4,5" values:"off,s2_fast,s2_better,s2_best" default:"off" try:"s2_fast" usage:"compression of the routes between servers" source:"cluster.compression"`
	NoStall     bool         `setting:"no-fast-producer-stall" guarantee:"true" default:"false" try:"true" usage:"drop messages instead of stalling producers that outpace their consumers" source:"no_fast_producer_stall"`
	MaxPayload  setting.Size `setting:"max-payload" default:"1MiB" min:"4KiB" max:"64MiB" usage:"maximum size of a message" source:"max_payload"`
	History     int          `setting:"history" guarantee:"true" default:"1" min:"1" max:"64" try:"10" usage:"number of values that the bucket keeps per key" source:"jetstream.KeyValueConfig.History"`
	GOGC        int          `setting:"gogc" default:"100" min:"1" try:"50,400" usage:"garbage collection target percentage; higher values trade memory for CPU time" source:"GOGC"`
	GOMAXPROCS  int          `setting:"gomaxprocs" default:"0" try:"1" usage:"number of cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

func (nats) program() (name, module string) {
	return "nats-server", "github.com/nats-io/nats-server/v2"
}

// consistency classifies gets from the leader as lease reads, because neither involves a quorum
// check. NATS has no linearizable gets.
func (nats) consistency(settings any) string {
	if settings.(*natsSettings).DirectGet {
		return "stale"
	}
	return "lease"
}

func (nats) serverOptions(d deployment) ([]serverOption, error) {
	if len(d.clientAddrs) > natsMaxReplicas {
		return nil, target.Permanent(fmt.Errorf("nodes=%d exceeds the %d replicas that a bucket can have: lower nodes",
			len(d.clientAddrs), natsMaxReplicas))
	}
	options := d.settingOptions(func(s setting.Setting) string { return s.Source })
	options = slices.DeleteFunc(options, func(o serverOption) bool { return o.setting == "history" }) // prepare applies it
	if d.durable {
		fsync := serverOption{name: "jetstream.sync_interval", value: "always", setting: "storage", required: true}
		options = append(options, fsync)
	}
	return options, nil
}

// unknownField matches the error that nats-server prints for an unknown configuration key.
var unknownField = regexp.MustCompile(`unknown field "(\w+)"`)

// unknownOption runs nats-server -t to validate the first node's configuration.
func (s nats) unknownOption(ctx context.Context, d deployment) (string, error) {
	flags, err := s.commandLine(d, 0)
	if err != nil {
		return "", err
	}
	// The exit status adds nothing to the output.
	output, _ := cluster.Command(ctx, d.bin, append(flags, "-t")...).CombinedOutput()
	if match := unknownField.FindSubmatch(output); match != nil {
		for _, o := range d.options {
			if _, key := splitNATSOption(o); key == string(match[1]) {
				return o.name, nil
			}
		}
	}
	return "", ctx.Err()
}

// splitNATSOption splits the name of an option into its section of the configuration file, which is
// "" for the top level, and its key.
func splitNATSOption(o serverOption) (section, key string) {
	section, key, nested := strings.Cut(o.name, ".")
	if !nested {
		return "", o.name
	}
	return section, key
}

// commandLine writes the node's configuration file and returns the flags that load it.
func (nats) commandLine(d deployment, i int) ([]string, error) {
	sections := map[string]string{}
	for _, o := range d.options {
		section, key := splitNATSOption(o)
		sections[section] += key + ": " + o.value + "\n"
	}
	name := fmt.Sprintf("n%d", i+1)
	config := fmt.Appendf(nil, "server_name: %s\nlisten: %q\n%sjetstream {\nstore_dir: %q\n%s}\n",
		name, d.clientAddrs[i], sections[""], d.dir+"/"+name, sections["jetstream"])
	if len(d.peerAddrs) > 1 { // a clustered server waits for a peer before it serves JetStream
		config = fmt.Appendf(config, "cluster {\nname: peers\nlisten: %q\nadvertise: %q\nroutes: [\"nats://%s\"]\n%s}\n",
			d.peerAddrs[i], d.advertisedAddrs[i], strings.Join(d.advertisedAddrs, `", "nats://`), sections["cluster"])
	}
	file := fmt.Sprintf("%s/%d.conf", d.dir, i+1)
	return []string{"-c", file}, os.WriteFile(file, config, 0o600)
}

// prepare creates the bucket, which has its own Raft group.
func (nats) prepare(ctx context.Context, d deployment) error {
	c, err := dialNATS(d.clientAddrs, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	config := jetstream.KeyValueConfig{
		Bucket:   bucket,
		Replicas: len(d.clientAddrs),
		Storage:  jetstream.MemoryStorage,
		History:  uint8(d.settings.(*natsSettings).History),
	}
	if d.durable {
		config.Storage = jetstream.FileStorage
	}
	_, err = c.js.CreateOrUpdateKeyValue(ctx, config)
	return err
}
