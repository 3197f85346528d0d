package connect

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"

	"skep/admin/config"
)

// Swarm is a context, which may not exist yet, and what it knows about its swarm. It is safe for concurrent use.
type Swarm struct {
	contexts store.Store
	name     string
	headers  map[string]string
	warnings io.Writer
	// newKeys creates the certificates of a context that has none. It may be nil.
	newKeys func() (*dockercontext.TLSData, error)

	// mu guards the remaining fields.
	mu   sync.Mutex
	meta store.Metadata
	// endpoint has the server CA, also if ca.pem has only the managers' trust anchors.
	endpoint docker.Endpoint
	record   record
	// unsaved is set if the last update could not be written, as in a read-only configuration.
	unsaved bool
}

// OpenSwarm reads a context without connecting. newKeys is called when a tcp:// host is dialed and the context has no keys.
func OpenSwarm(cli command.Cli, context string, newKeys func() (*dockercontext.TLSData, error)) (*Swarm, error) {
	headers, err := headersOf(cli.ConfigFile().HTTPHeaders)
	if err != nil {
		return nil, err
	}
	s := &Swarm{contexts: cli.ContextStore(), name: context, headers: headers, warnings: cli.Err(), newKeys: newKeys}
	_ = recoverKeys(s.contexts, context) // many contexts have no keys
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("read context %s: %w", context, err)
	}
	return s, nil
}

func (s *Swarm) load() error {
	meta, err := s.contexts.GetMetadata(s.name)
	if errdefs.IsNotFound(err) {
		s.meta = store.Metadata{Name: s.name, Metadata: command.DockerContext{Description: "Skep"}, Endpoints: map[string]any{}}
		return nil
	}
	if err != nil {
		return err
	}
	s.meta = meta
	if s.endpoint.EndpointMeta, err = docker.EndpointFromContext(meta); err != nil {
		return err
	}
	if s.record, err = recordOf(meta); err != nil {
		return err
	}
	keys, err := LoadKeys(s.contexts, s.name)
	if keys != nil {
		s.endpoint.TLSData = keys
	}
	return err
}

// update changes the record, and stores it if it differs. change runs with s.mu held.
func (s *Swarm) update(change func(record) record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.unsaved { // another command may have changed the context meanwhile
		if err := s.load(); err != nil {
			return err
		}
	}
	before := s.record
	s.record = change(before)
	// What the old managers report must not hide that the user has chosen another host.
	if s.record.ID != before.ID || !s.record.isEdited(s.endpoint.Host) {
		s.record.Host = s.endpoint.Host
	}
	if keys := s.endpoint.TLSData; keys != nil && len(s.record.Machines) > 0 {
		s.record.ServerCA = string(keys.CA)
	}
	s.unsaved = s.unsaved || !reflect.DeepEqual(before, s.record)
	if s.unsaved {
		if err := s.save(); err != nil {
			return err
		}
	}
	s.unsaved = false
	// This comes last, because only the metadata keeps the server CA. After a crash, the next command repeats it.
	return WriteTrustAnchors(s.contexts, s.name)
}

func (s *Swarm) save() error {
	about, _ := s.meta.Metadata.(command.DockerContext)
	fields := map[string]any{}
	maps.Copy(fields, about.AdditionalFields)
	fields[swarmField] = s.record
	delete(fields, learnedField)
	if len(s.record.Learned) > 0 {
		fields[learnedField] = s.record.Learned
	}
	about.AdditionalFields = fields
	s.meta.Metadata = about
	s.meta.Endpoints[docker.DockerEndpoint] = s.endpoint.EndpointMeta
	return s.contexts.CreateOrUpdate(s.meta)
}

func (s *Swarm) known() record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.record
}

// ID returns the stored ID of the swarm, or "".
func (s *Swarm) ID() string { return s.known().ID }

// HasAddedMachines reports whether [Swarm.Record] has stored a machine in the context.
func (s *Swarm) HasAddedMachines() bool { return len(s.known().Machines) > 0 }

// HostOf returns the address at which a node was added, or "".
func (s *Swarm) HostOf(nodeID string) string {
	for _, m := range s.known().Machines {
		if m.NodeID == nodeID {
			return m.Host
		}
	}
	return ""
}

// Hosts returns the context's host, and then its other managers. It is empty if the context does not exist.
func (s *Swarm) Hosts() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.endpoint.Host == "" {
		return nil
	}
	hosts := config.Union([]string{s.endpoint.Host}, Listed(s.meta, HostsField)...)
	for _, m := range s.record.Machines {
		if m.Manager && m.Host != "" && !s.record.isEdited(s.endpoint.Host) {
			hosts = config.Union(hosts, m.Host)
		}
	}
	return config.Union(hosts, s.record.Learned...)
}

func (s *Swarm) hostsExcept(host string) []string {
	return slices.DeleteFunc(s.Hosts(), func(other string) bool { return other == host })
}

// endpointAt returns the context's endpoint with another host.
func (s *Swarm) endpointAt(host string) (at docker.Endpoint, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isTCP(host) && s.endpoint.TLSData == nil && s.newKeys != nil {
		s.endpoint.TLSData, err = s.newKeys()
	}
	at = s.endpoint
	at.Host = host
	return at, err
}
