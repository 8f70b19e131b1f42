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

type nats struct{}

// natsSettings are options of nats-server's configuration, by their names there, of the bucket, and of the NATS CLI.
type natsSettings struct {
	Bin       cluster.Program `setting:"nats-bin" usage:"the nats-server to start (default: on PATH, then beside this program)"`
	DirectGet bool            `setting:"direct-get" needs:"op=get,mixed" default:"false" usage:"any replica serves a get, possibly with a stale value; if false, only the leader does, without asking a quorum"`

	User         target.UserName       `setting:"user" needs:"topology=external" usage:"user at --endpoints (default: NATS_USER)"`
	PasswordFile target.CredentialFile `setting:"password-file" needs:"topology=external" usage:"file with the user's password (default: the password in NATS_PASSWORD)"`
	TokenFile    target.CredentialFile `setting:"token-file" needs:"topology=external" usage:"file with a token for --endpoints (default: the token in NATS_TOKEN)"`
	Creds        target.CredentialFile `setting:"creds" needs:"topology=external" usage:"user credentials file for --endpoints (default: NATS_CREDS)"`
	NKey         target.CredentialFile `setting:"nkey" needs:"topology=external" usage:"NKey seed file for --endpoints (default: NATS_NKEY)"`
	TLSCA        target.CredentialFile `setting:"tlsca" needs:"topology=external" usage:"CA file for --endpoints (default: NATS_CA)"`
	TLSCert      target.CredentialFile `setting:"tlscert" needs:"topology=external" usage:"client certificate file for --endpoints (default: NATS_CERT)"`
	TLSKey       target.CredentialFile `setting:"tlskey" needs:"topology=external" usage:"key file of tlscert (default: NATS_KEY)"`
	MonitorPort  int                   `setting:"monitor-port" needs:"topology=external" default:"0" max:"65535" usage:"HTTP monitoring port on the hosts of --endpoints, such as 8222, to read the servers' storage limits; 0 for none"`

	PoolSize    int          `setting:"route-pool" needs:"nodes=2,3,4,5" default:"3" min:"1" max:"100" try:"1,8" usage:"connections between two servers" source:"cluster.pool_size"`
	Compression string       `setting:"route-compression" needs:"nodes=2,3,4,5" values:"off,s2_fast,s2_better,s2_best" default:"off" try:"s2_fast" usage:"compression between servers" source:"cluster.compression"`
	NoStall     bool         `setting:"no-fast-producer-stall" default:"false" try:"true" usage:"drop messages instead of slowing clients down that send more than others read" source:"no_fast_producer_stall"`
	MaxPayload  setting.Size `setting:"max-payload" default:"1MiB" min:"4KiB" max:"64MiB" usage:"largest message that a server accepts" source:"max_payload"`
	History     int          `setting:"history" default:"1" min:"1" max:"64" try:"10" usage:"old values that the bucket keeps of a key" source:"jetstream.KeyValueConfig.History"`
	GOGC        int          `setting:"gogc" default:"100" min:"1" try:"50,400" usage:"memory for less work of the garbage collector" source:"GOGC"`
	GOMAXPROCS  int          `setting:"gomaxprocs" default:"0" try:"1" usage:"cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

func (nats) program() (name, module string) {
	return "nats-server", "github.com/nats-io/nats-server/v2"
}

// consistency calls the leader's gets lease reads, because neither asks a quorum. NATS has no linearizable gets.
func (nats) consistency(settings any) string {
	if settings.(*natsSettings).DirectGet {
		return "stale"
	}
	return "lease"
}

func (nats) options(n nodes) ([]option, error) {
	if len(n.clients) > natsMaxReplicas {
		return nil, target.Permanent(fmt.Errorf("nodes=%d exceeds the %d replicas that a bucket can have: lower nodes",
			len(n.clients), natsMaxReplicas))
	}
	options := n.settingOptions(func(k setting.Setting) string { return k.Source })
	options = slices.DeleteFunc(options, func(o option) bool { return o.setting == "history" }) // see prepare
	if n.durable {
		options = append(options, option{name: "jetstream.sync_interval", value: "always", setting: "storage", required: true})
	}
	return options, nil
}

var unknownField = regexp.MustCompile(`unknown field "(\w+)"`)

// unknownOption has the server test the first node's configuration.
func (s nats) unknownOption(ctx context.Context, n nodes) (string, error) {
	flags, err := s.flags(n, 0)
	if err != nil {
		return "", err
	}
	output, _ := cluster.Command(ctx, n.bin, append(flags, "-t")...).CombinedOutput() // which says it all
	if match := unknownField.FindSubmatch(output); match != nil {
		for _, o := range n.options {
			if _, key := splitNATSOption(o); key == string(match[1]) {
				return o.name, nil
			}
		}
	}
	return "", ctx.Err()
}

// splitNATSOption returns the block of the configuration that an option belongs to, "" for the top level, and its key.
func splitNATSOption(o option) (block, key string) {
	block, key, nested := strings.Cut(o.name, ".")
	if !nested {
		return "", o.name
	}
	return block, key
}

func (nats) flags(n nodes, i int) ([]string, error) {
	blocks := map[string]string{}
	for _, o := range n.options {
		block, key := splitNATSOption(o)
		blocks[block] += key + ": " + o.value + "\n"
	}
	name := fmt.Sprintf("n%d", i+1)
	config := fmt.Appendf(nil, "server_name: %s\nlisten: %q\n%sjetstream {\nstore_dir: %q\n%s}\n",
		name, n.clients[i], blocks[""], n.dir+"/"+name, blocks["jetstream"])
	if len(n.peers) > 1 { // a clustered server waits for a peer before it serves JetStream
		config = fmt.Appendf(config, "cluster {\nname: peers\nlisten: %q\nroutes: [\"nats://%s\"]\n%s}\n",
			n.peers[i], strings.Join(n.peers, `", "nats://`), blocks["cluster"])
	}
	file := fmt.Sprintf("%s/%d.conf", n.dir, i+1)
	return []string{"-c", file}, os.WriteFile(file, config, 0o600)
}

// prepare creates the bucket, which has a Raft group of its own.
func (nats) prepare(ctx context.Context, n nodes) error {
	c, err := dialNATS(n.clients, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	config := jetstream.KeyValueConfig{
		Bucket:   bucket,
		Replicas: len(n.clients),
		Storage:  jetstream.MemoryStorage,
		History:  uint8(n.settings.(*natsSettings).History),
	}
	if n.durable {
		config.Storage = jetstream.FileStorage
	}
	_, err = c.js.CreateOrUpdateKeyValue(ctx, config)
	return err
}
