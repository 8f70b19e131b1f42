// Command image packs programs into a container image, as an OCI archive or for a registry.
// It needs no Docker.
//
//	image -name REF -o FILE [-push] PROGRAM...
package main

import (
	"archive/tar"
	"bytes"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"runtime"

	"github.com/google/go-containerregistry/pkg/crane"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

func main() {
	log.SetFlags(0)
	out := flag.String("o", "image.tar", "OCI archive to write")
	arch := flag.String("arch", runtime.GOARCH, "architecture that the programs were built for")
	name := flag.String("name", "localhost/raftlab:dev", "reference of the image")
	push := flag.Bool("push", false, "also push the image, with the credentials in ~/.docker/config.json")
	flag.Parse()
	image, err := build(*arch, flag.Args())
	if err == nil {
		err = archive(*out, *name, image)
	}
	if err == nil && *push {
		err = crane.Push(image, *name)
	}
	if err != nil {
		log.Fatal("image: ", err)
	}
}

// build makes an image with the programs in its root directory. The image is reproducible.
func build(arch string, programs []string) (v1.Image, error) {
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	// raftkv load keeps a copy of its input there.
	if err := w.WriteHeader(&tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}); err != nil {
		return nil, err
	}
	for _, program := range programs {
		data, err := os.ReadFile(program)
		if err != nil {
			return nil, err
		}
		if err := w.WriteHeader(&tar.Header{Name: filepath.Base(program), Mode: 0o755, Size: int64(len(data))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(data); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files.Bytes())), nil
	}, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	base, err := mutate.ConfigFile(mutate.MediaType(empty.Image, types.OCIManifestSchema1), &v1.ConfigFile{
		OS: "linux", Architecture: arch,
		Config: v1.Config{User: "65532:65532", Entrypoint: []string{"/" + filepath.Base(programs[0])}},
		RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(mutate.ConfigMediaType(base, types.OCIConfigJSON), layer)
}

// archive writes an image layout as one file.
func archive(file, name string, image v1.Image) (err error) {
	dir, err := os.MkdirTemp("", "image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a temporary directory
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	// containerd takes the name from this annotation.
	annotations := map[string]string{"io.containerd.image.name": name}
	if err := path.AppendImage(image, layout.WithAnnotations(annotations)); err != nil {
		return err
	}
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	if err := w.AddFS(os.DirFS(dir)); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if err := w.Close(); err != nil {
		return err
	}
	return f.Close()
}
