package kv

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// MaxChunkedSize is the size in bytes of the largest encoded command that may be cut into chunks.
const MaxChunkedSize = 256 << 20

// Protobuf tags of the fields of Chunk.
const (
	tagChunkID     = 1<<3 | byte(protowire.VarintType)
	tagChunkOffset = 2<<3 | byte(protowire.VarintType)
	tagChunkSize   = 3<<3 | byte(protowire.VarintType)
	tagChunkData   = 4<<3 | byte(protowire.BytesType)
)

// Chunk is a part of a command that is spread over several entries. The chunks of a command must be
// in the log in order and in one term, but other entries may lie between them.
//
// A chunk that has only an ID is an abort, which drops the earlier chunks of that command.
type Chunk struct {
	// ID identifies the command among the unfinished ones of its term.
	ID uint64
	// Offset is the position of Data in the encoded command, in bytes.
	Offset uint64
	// Size is the size of the whole encoded command in bytes, at most [MaxChunkedSize].
	Size uint64
	// Data is a part of what [AppendCommand] appends for the command.
	Data []byte
}

// AppendChunkEntry appends a whole entry that holds c to dst, and returns the extended buffer.
// elapsed is as for [AppendHeader].
func AppendChunkEntry(dst []byte, elapsed int64, c Chunk) []byte {
	return appendChunk(appendHeader(dst, chunkEntryFormat, elapsed), tagEntryChunk, c)
}

func appendChunk(dst []byte, tag byte, c Chunk) []byte {
	size := sizeVarintField(c.ID) + sizeVarintField(c.Offset) + sizeVarintField(c.Size) + sizeBytesField(c.Data)
	dst = protowire.AppendVarint(append(dst, tag), uint64(size))
	dst = appendVarintField(dst, tagChunkID, c.ID)
	dst = appendVarintField(dst, tagChunkOffset, c.Offset)
	dst = appendVarintField(dst, tagChunkSize, c.Size)
	return appendBytesField(dst, tagChunkData, c.Data)
}

// decodeChunk decodes a Chunk message. The data of the result points into b.
func decodeChunk(b []byte) (c Chunk, err error) {
	for len(b) > 0 {
		var n int
		switch tag := b[0]; tag {
		case tagChunkID:
			c.ID, n = protowire.ConsumeVarint(b[1:])
		case tagChunkOffset:
			c.Offset, n = protowire.ConsumeVarint(b[1:])
		case tagChunkSize:
			c.Size, n = protowire.ConsumeVarint(b[1:])
		case tagChunkData:
			c.Data, n = protowire.ConsumeBytes(b[1:])
		default:
			return c, fmt.Errorf("malformed chunk: unknown tag %d", tag)
		}
		if n < 0 {
			return c, fmt.Errorf("malformed chunk: %w", protowire.ParseError(n))
		}
		b = b[1+n:]
	}
	fits := c.Size <= MaxChunkedSize && c.Offset <= c.Size && uint64(len(c.Data)) <= c.Size-c.Offset
	if !fits || len(c.Data) == 0 && c.Size > 0 {
		return c, fmt.Errorf("malformed chunk: %d bytes at offset %d of a command of %d bytes",
			len(c.Data), c.Offset, c.Size)
	}
	return c, nil
}

// unfinishedCommands holds the commands whose last chunk has not been applied, sorted by ID. Each is
// represented by a chunk at offset 0 with all of its data so far.
//
// The data is only ever appended to, so a view can share it with the store.
type unfinishedCommands []Chunk

// clone returns a copy that does not see later chunks, and cannot write to the original's memory.
func (u *unfinishedCommands) clone() unfinishedCommands {
	clone := slices.Clone(*u)
	for i := range clone {
		clone[i].Data = slices.Clip(clone[i].Data)
	}
	return clone
}

// add copies a chunk to its command. If it was the last one, add removes the command and returns its
// encoding. If the command's buffer has to grow, it gets room for at least capacity bytes.
func (u *unfinishedCommands) add(c Chunk, capacity int) (encoded []byte, err error) {
	i, found := slices.BinarySearchFunc(*u, c.ID, func(c Chunk, id uint64) int { return cmp.Compare(c.ID, id) })
	if !found {
		*u = slices.Insert(*u, i, Chunk{ID: c.ID, Size: c.Size})
	}
	command := &(*u)[i]
	if isAbort := c.Size == 0; !isAbort {
		if c.Offset != uint64(len(command.Data)) || c.Size != command.Size {
			return nil, fmt.Errorf("a chunk continues command %d at byte %d of %d, but the store has %d bytes of %d",
				c.ID, c.Offset, c.Size, len(command.Data), command.Size)
		}
		if cap(command.Data) < capacity {
			command.Data = append(make([]byte, 0, capacity), command.Data...)
		}
		command.Data = append(command.Data, c.Data...)
		if uint64(len(command.Data)) < command.Size {
			return nil, nil
		}
		encoded = command.Data
	}
	*u = slices.Delete(*u, i, i+1)
	return encoded, nil
}

// applyChunk consumes the chunk in the current entry. If it finishes a command, the decoder yields
// that command next, as if the entry had held all of it.
//
// Each chunk is copied to its final place at once. Joining them at the end would delay the small
// writes behind the last one.
func (s *Store) applyChunk() error {
	c, err := s.decoder.chunk()
	if err != nil {
		return err
	}
	encoded, err := s.unfinished.add(c, int(c.Size))
	s.decoder.rest = encoded
	s.decoder.entrySize = len(encoded)
	return err
}

// enterTerm must be called before an entry of the given term is applied. Only the leader that began a
// command has the rest of it, so the first entry of a new term drops all unfinished commands.
func (s *Store) enterTerm(term uint64) {
	if term != s.appliedTerm {
		s.unfinished = nil
	}
}
