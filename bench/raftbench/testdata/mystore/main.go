// Command mystore is the example service of docs/stores.md: an in-memory key-value store with an
// HTTP API.
package main

import (
	"flag"
	"hash/maphash"
	"io"
	"log"
	"net/http"
	_ "net/http/pprof"
	"sync"
)

type shard struct {
	sync.Mutex
	values map[string][]byte
}

func main() {
	addr := flag.String("addr", "127.0.0.1:8080", "address to listen on")
	numShards := flag.Int("shards", 16, "number of independently locked shards")
	flag.Parse()

	seed := maphash.MakeSeed()
	shards := make([]shard, *numShards)
	for i := range shards {
		shards[i].values = map[string][]byte{}
	}
	locate := func(r *http.Request) (*shard, string) {
		key := r.PathValue("key")
		return &shards[maphash.String(seed, key)%uint64(len(shards))], key
	}

	http.HandleFunc("PUT /{key}", func(_ http.ResponseWriter, r *http.Request) {
		value, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		s, key := locate(r)
		s.Lock()
		defer s.Unlock()
		s.values[key] = value
	})
	http.HandleFunc("GET /{key}", func(w http.ResponseWriter, r *http.Request) {
		s, key := locate(r)
		s.Lock()
		value, found := s.values[key]
		s.Unlock()
		if !found {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(value)
	})
	log.Fatal(http.ListenAndServe(*addr, nil))
}
