package hashicorp

import (
	"encoding/binary"
	"errors"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"
)

// A command above chunk-size becomes several entries, which may alternate with those of other commands. It
// takes effect with the last of them. That limits the size of an entry, but not of an append, which still
// has up to MaxAppendEntries entries.

var errChunkLost = errors.New("the leader changed between the chunks of a put, which has no effect")

// chunkHeader is in the Extensions of each entry that holds a chunk.
type chunkHeader struct {
	command uint64 // random, so that it differs between nodes and restarts
	index   uint32 // counts from 0
	count   uint32
}

func (h chunkHeader) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, h.command)
	b = binary.BigEndian.AppendUint32(b, h.index)
	return binary.BigEndian.AppendUint32(b, h.count)
}

func decodeChunkHeader(b []byte) chunkHeader {
	return chunkHeader{
		command: binary.BigEndian.Uint64(b),
		index:   binary.BigEndian.Uint32(b[8:]),
		count:   binary.BigEndian.Uint32(b[12:]),
	}
}

// split yields the entries for a command, which share its memory. A chunkSize of 0 means no limit.
func split(command []byte, chunkSize int) iter.Seq[raft.Log] {
	return func(yield func(raft.Log) bool) {
		if chunkSize == 0 || len(command) <= chunkSize {
			yield(raft.Log{Data: command})
			return
		}
		header := chunkHeader{
			command: rand.Uint64(), //nolint:gosec // it is no secret
			count:   uint32((len(command) + chunkSize - 1) / chunkSize),
		}
		for chunk := range slices.Chunk(command, chunkSize) {
			if !yield(raft.Log{Data: chunk, Extensions: header.encode()}) {
				return
			}
			header.index++
		}
	}
}

// assembler joins chunks into commands. It is a part of the replicated state: it depends only on the
// entries applied, and snapshots contain it.
type assembler struct {
	Term    uint64              // of the last entry
	Partial map[uint64][][]byte // the first chunks of each incomplete command, all from that term
}

func newAssembler() assembler { return assembler{Partial: map[uint64][][]byte{}} }

// add returns the command that an entry holds or completes, or nil if there is none. It fails with
// errChunkLost if an earlier chunk of the command is missing.
func (a *assembler) add(entry *raft.Log) ([]byte, error) {
	if entry.Term != a.Term { // nobody completes the commands of a former leader
		a.Term = entry.Term
		clear(a.Partial)
	}
	if len(entry.Extensions) == 0 {
		return entry.Data, nil
	}

	header := decodeChunkHeader(entry.Extensions)
	chunks := a.Partial[header.command]
	delete(a.Partial, header.command)
	if int(header.index) != len(chunks) {
		return nil, errChunkLost
	}
	chunks = append(chunks, entry.Data)
	if len(chunks) < int(header.count) {
		a.Partial[header.command] = chunks
		return nil, nil
	}
	return slices.Concat(chunks...), nil
}

// clone returns a copy that later calls of add do not change, because they only append to the lists.
func (a *assembler) clone() assembler { return assembler{Term: a.Term, Partial: maps.Clone(a.Partial)} }
