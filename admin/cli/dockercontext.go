package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"
)

// credentials are a docker context that is not stored yet.
type credentials struct {
	description, host string
	tls               dockercontext.TLSData
}

// GetMetadata, ListTLSFiles and GetTLSData make credentials a [store.Reader].
func (c credentials) GetMetadata(name string) (store.Metadata, error) {
	return store.Metadata{
		Name:      name,
		Metadata:  command.DockerContext{Description: c.description},
		Endpoints: map[string]any{docker.DockerEndpoint: docker.EndpointMeta{Host: c.host}},
	}, nil
}

func (c credentials) ListTLSFiles(string) (map[string]store.EndpointFiles, error) {
	var names store.EndpointFiles
	for name := range c.tls.ToStoreTLSData().Files {
		names = append(names, name)
	}
	return map[string]store.EndpointFiles{docker.DockerEndpoint: names}, nil
}

func (c credentials) GetTLSData(_, _, file string) ([]byte, error) {
	return c.tls.ToStoreTLSData().Files[file], nil
}

// export writes a file for docker context import.
func (c credentials) export(name, path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	from := store.Export(name, c)
	defer func() { _ = from.Close() }()
	size, err := io.Copy(f, from)
	if err == nil {
		// Docker's export lacks the padding of its last file and the two blocks that end an
		// archive. tar refuses it without them.
		const block = 512
		_, err = f.Write(make([]byte, (block-size%block)%block+2*block))
	}
	return errors.Join(err, f.Close())
}

// save stores the credentials. They replace the context of that name.
func (c credentials) save(name string, s store.Writer) error {
	from := store.Export(name, c)
	defer func() { _ = from.Close() }()
	return store.Import(name, s, from)
}

// formerHost returns the host of the context with that name, or nothing if there
// is none. A context with another authority is an error, because it must not be
// replaced.
func formerHost(s store.Reader, name string, serverCA []byte) (string, error) {
	meta, err := s.GetMetadata(name)
	if errdefs.IsNotFound(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("context %s: %w", name, err)
	}
	tls, err := dockercontext.LoadTLSData(s, name, docker.DockerEndpoint)
	if err != nil {
		return "", err
	}
	if tls == nil || !bytes.Equal(tls.CA, serverCA) {
		return "", fmt.Errorf("there is another docker context %s: remove it with docker context rm %s, or take another name", name, name)
	}
	at, err := docker.EndpointFromContext(meta)
	return at.Host, err
}
