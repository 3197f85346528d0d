package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"

	"skep/admin/cli/connect"
)

// credentials are a docker context that is not stored yet.
type credentials struct {
	description, host string
	// fields is the context's metadata, which has its other managers.
	fields map[string]any
	tls    dockercontext.TLSData
}

// credentialsFor returns credentials without a certificate for managers, each
// host:port. The first is the context's host.
func credentialsFor(addresses []string) credentials {
	c := credentials{host: "tcp://" + addresses[0]}
	var others []any
	for _, at := range addresses[1:] {
		others = append(others, "tcp://"+at)
	}
	if len(others) > 0 {
		c.fields = map[string]any{connect.HostsField: others}
	}
	return c
}

// addresses returns the host:port of the managers that the user has named.
func (c credentials) addresses() (all []string) {
	meta, _ := c.GetMetadata("") // cannot fail
	for _, host := range append([]string{c.host}, connect.Listed(meta, connect.HostsField)...) {
		if address, isTCP := strings.CutPrefix(host, "tcp://"); isTCP {
			all = append(all, address)
		}
	}
	return all
}

// GetMetadata, ListTLSFiles and GetTLSData make credentials a [store.Reader].
func (c credentials) GetMetadata(name string) (store.Metadata, error) {
	return store.Metadata{
		Name:      name,
		Metadata:  command.DockerContext{Description: c.description, AdditionalFields: c.fields},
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

// save stores the credentials. They replace the context of that name, which keeps its swarm.
func (c credentials) save(name string, s store.Store) error {
	c.fields = connect.WithSwarmOf(s, name, c.fields)
	from := store.Export(name, c)
	defer func() { _ = from.Close() }()
	if err := store.Import(name, s, from); err != nil {
		return err
	}
	return connect.WriteTrustAnchors(s, name)
}

// formerCredentials returns the managers of the context with that name, or nothing if there
// is none. A context with another authority is an error, because it must not be
// replaced.
func formerCredentials(s store.Reader, name string, serverCA []byte, keepsHost bool) (credentials, error) {
	meta, err := s.GetMetadata(name)
	if errdefs.IsNotFound(err) {
		return credentials{}, nil
	}
	if err != nil {
		return credentials{}, fmt.Errorf("context %s: %w", name, err)
	}
	tls, err := connect.LoadKeys(s, name)
	if err != nil {
		return credentials{}, err
	}
	at, err := docker.EndpointFromContext(meta)
	if tls == nil && connect.IsSSH(at.Host) && keepsHost {
		return credentials{}, nil // it gets its certificate when a flashed machine is added
	}
	if tls == nil || !bytes.Equal(tls.CA, serverCA) {
		return credentials{}, fmt.Errorf("a different context named %s already exists: remove it with 'skep context rm %s', or choose another name", name, name)
	}
	c, _ := meta.Metadata.(command.DockerContext)
	return credentials{host: at.Host, fields: c.AdditionalFields}, err
}
