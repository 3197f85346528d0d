// Package transfer moves images between a node's image store and registries, other nodes and
// archives. It also resolves names for services, and applies the trust policy, whose evidence
// comes from the same places.
//
// # Pull
//
// A pull reads the manifest (for a multi-platform index, the one for the platform), then the config, then four layers
// at a time. A layer's body is read once: it is written to a blob and unpacked while it arrives. A layer that is
// already unpacked is not fetched in another compression; a push or save of such an image uses the blob that the store
// has.
//
// An image that is named by digest is looked up here, then on other nodes, then in the registry: bytes that match a
// digest cannot be stale. A tag is resolved by the registry. If that does not have it, or does not respond within 10 s
// while another node has the image, the other node's is used, unless this node's own is newer (see package imagetag). A
// transfer that is interrupted or stalls continues at another node. Blobs from another node are always kept, so that
// the next node can fetch them here.
//
// # Archives
//
// An archive is read in one pass: each file becomes a blob, and index.json or manifest.json
// then says what they are. Docker's archives have no manifests; one is made for the layers as
// they are, so nothing is compressed again. Save writes both formats at once, and the image's
// index, so that the image keeps the digest that services are pinned to.
package transfer

import (
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/go-digest"

	"skep/exec/content"
	"skep/exec/images"
	"skep/exec/images/catalog"
	"skep/exec/layers"
	"skep/exec/registry"
	"skep/exec/trust"
)

// Config says where a Service finds images, and which of them may run.
type Config struct {
	// Registries are mirrors and credentials from the node file.
	Registries []registry.Host
	// Transport carries requests to registries; nil means the usual one.
	Transport http.RoundTripper
	// Trust decides in [Service.Admit]; without rules every image may run.
	Trust trust.Policy
	// Source is the images of other nodes; nil means that there are none.
	Source Source
	Logger *slog.Logger // nil means that nothing is logged
}

// Service moves images in and out of a store. It is safe for concurrent use.
type Service struct {
	config Config
	store  *images.Store
	// blobs and layers are those of the store.
	blobs    *content.Store
	layers   *layers.Store
	registry atomic.Pointer[registry.Client]
	rules    atomic.Pointer[trust.Policy]
	log      *slog.Logger
	answers  answers
}

// New returns the service for a store.
func New(store *images.Store, c Config) *Service {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Service{config: c, store: store, blobs: store.Blobs(), layers: store.Layers(), log: c.Logger}
	s.Configure(c.Registries, c.Trust)
	return s
}

// Configure replaces [Config.Registries] and [Config.Trust]. Pulls that have begun keep their registries.
func (s *Service) Configure(registries []registry.Host, rules trust.Policy) {
	s.registry.Store(registry.New(registry.Config{Hosts: registries, Transport: s.config.Transport, Stored: s.served}))
	s.rules.Store(&rules)
}

// served returns the manifest of an image that a registry has served to this node, or nil. Others
// are downloaded once: a registry may accept a push and refuse the pull.
func (s *Service) served(d digest.Digest) []byte {
	if !s.store.Catalog().Images[d].Served {
		return nil
	}
	return s.stored(d)
}

// stored returns a manifest or config if the store has it, and else nil.
func (s *Service) stored(d digest.Digest) []byte {
	if size, err := s.blobs.Size(d); err != nil || size > catalog.MaxDocument {
		return nil
	}
	body, err := s.blobs.Bytes(d, catalog.MaxDocument)
	if err != nil {
		return nil
	}
	return body
}

func (s *Service) policy() trust.Policy { return *s.rules.Load() }

// publishName sends an event of an image under the name that the user gave.
func (s *Service) publishName(action events.Action, name string, rec catalog.Record) {
	repo, _, _ := strings.Cut(name, "@")
	if i := strings.LastIndex(repo, ":"); i > strings.LastIndex(repo, "/") {
		repo = repo[:i]
	}
	s.store.Publish(action, name, repo, s.store.Labels(rec))
}
