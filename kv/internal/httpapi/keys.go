package httpapi

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// KeysPath is the path prefix of the REST-style API. The rest of the path is the key.
const KeysPath = "/v1/keys/"

// unsupportedWriteHeaders are the headers that request a partial or conditional write. They are
// rejected, because ignoring them would overwrite data that the client meant to keep.
var unsupportedWriteHeaders = []string{"Content-Range", "If-Match", "If-None-Match", "If-Unmodified-Since"}

// KeyStore is the store behind [HandleKeys]. Its methods return gRPC status errors.
type KeyStore interface {
	// ReadValue returns the value of a key, or a NotFound error. The caller must not modify it.
	ReadValue(ctx context.Context, key []byte) ([]byte, error)
	// Put sets the value of a key.
	Put(ctx context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error)
	// Delete removes a key.
	Delete(ctx context.Context, req *kvv1.DeleteRequest) (*kvv1.DeleteResponse, error)
}

// HandleKeys returns a handler that serves GET, HEAD, PUT and DELETE requests under [KeysPath] and
// passes all other paths to next. The caller must already have buffered the request body and
// limited its size.
//
// The handler must not be placed behind an http.ServeMux, which cleans paths and would thereby
// change keys that contain "//" or "..".
func HandleKeys(store KeyStore, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key, ok := strings.CutPrefix(r.URL.Path, KeysPath)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		if err := validateKeyRequest(r); err != nil {
			WriteError(w, r, err)
			return
		}

		switch r.Method {
		case http.MethodGet, http.MethodHead:
			serveValue(w, r, store, []byte(key))
		case http.MethodPut:
			value, _ := io.ReadAll(r.Body) // can't fail, because the body is buffered
			resp, err := store.Put(r.Context(), &kvv1.PutRequest{Key: []byte(key), Value: value})
			WriteResponse(w, r, resp, err)
		case http.MethodDelete:
			resp, err := store.Delete(r.Context(), &kvv1.DeleteRequest{Key: []byte(key)})
			WriteResponse(w, r, resp, err)
		default:
			w.Header().Set("Allow", "GET, HEAD, PUT, DELETE")
			http.Error(w, "method not allowed: keys support GET, HEAD, PUT and DELETE", http.StatusMethodNotAllowed)
		}
	})
}

// validateKeyRequest rejects requests that would otherwise do something that the client didn't
// intend.
func validateKeyRequest(r *http.Request) error {
	if r.URL.RawQuery != "" || r.URL.ForceQuery { // ForceQuery means that the URL ends in "?"
		return invalidf("query strings are not supported: escape a question mark in a key as %%3F")
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return nil
	}
	encoding := strings.Join(r.Header.Values("Content-Encoding"), ", ")
	if r.Method == http.MethodPut && encoding != "" && !strings.EqualFold(encoding, "identity") {
		return invalidf("header Content-Encoding=%q is not supported: send the value itself as the body", encoding)
	}
	for _, header := range unsupportedWriteHeaders {
		if r.Header.Get(header) != "" {
			return invalidf("header %s is not supported: use %s for a conditional write",
				header, kvv1.KV_CompareAndSwap_FullMethodName)
		}
	}
	return nil
}

// serveValue responds with the raw value of a key.
func serveValue(w http.ResponseWriter, r *http.Request, store KeyStore, key []byte) {
	value, err := store.ReadValue(r.Context(), key)
	if err != nil {
		WriteError(w, r, err)
		return
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	for chunk := range slices.Chunk(value, ChunkSize) {
		if _, err := w.Write(chunk); err != nil {
			return // the client has disconnected
		}
	}
}
