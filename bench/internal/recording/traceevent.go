package recording

import (
	"encoding/json"
	"io"
)

// Read reads a recording.
func Read(r io.Reader) (*Recording, error) {
	rec := &Recording{}
	return rec, json.NewDecoder(r).Decode(rec)
}
