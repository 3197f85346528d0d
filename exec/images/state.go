package images

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/imagetag"
	"skep/exec/trust"
)

// state is the names and images of the store, the content of refs.json. The current state is
// immutable.
type state struct {
	// Names maps canonical names (docker.io/library/nginx:latest, or with
	// @sha256:…) to targets.
	Names map[string]digest.Digest
	// Claims say where the tags among the names come from; see [state.claim].
	Claims map[string]imagetag.Claim `json:",omitempty"`
	// Images are by target.
	Images map[digest.Digest]record
	// Seen are the archives that LoadDir loaded, so that it loads each once.
	Seen map[string]string `json:",omitempty"`
	// Evidence is for the trust policy, by image ID. The map is replaced, never changed.
	Evidence map[digest.Digest]trust.Evidence `json:",omitempty"`

	replaced chan struct{} // closed when another state has become current
}

// record is one image.
type record struct {
	// Target is what names refer to: a manifest or an index.
	Target ocispec.Descriptor
	// Manifest is the manifest that this node uses: the target, or one of the target's if
	// that is an index.
	Manifest digest.Digest
	// Via are the indexes between the target and the manifest, if the target has indexes in it.
	Via []digest.Digest `json:",omitempty"`
	// Config is the digest of the config, which is the image's ID.
	Config digest.Digest
	Tagged time.Time
	From   provenance `json:",omitempty"`
	// Served says that this node has pulled the image from a registry, wherever it was made.
	Served bool `json:",omitempty"`
	// Parent is the ID of the image of the container that this one was committed from.
	Parent string `json:",omitempty"`
}

func (s *Store) statePath() string { return filepath.Join(s.config.Dir, "refs.json") }

// readState returns nil if there is no file.
func readState(path string) (*state, error) {
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return nil, nil //nolint:nilnil // as documented
	}
	if err != nil {
		return nil, fmt.Errorf("read image names: %w", err)
	}
	st := &state{}
	if err := json.Unmarshal(b, st); err != nil {
		return nil, fmt.Errorf("read image names %s: %w", path, err)
	}
	return st.clone(), nil
}

// clone returns a copy that may be changed.
func (st *state) clone() *state {
	c := &state{
		Names: maps.Clone(st.Names), Images: maps.Clone(st.Images), Seen: maps.Clone(st.Seen),
		Claims: maps.Clone(st.Claims), Evidence: st.Evidence,
		replaced: make(chan struct{}),
	}
	if c.Names == nil {
		c.Names = map[string]digest.Digest{}
	}
	if c.Images == nil {
		c.Images = map[digest.Digest]record{}
	}
	if c.Claims == nil {
		c.Claims = map[string]imagetag.Claim{}
	}
	if c.Seen == nil {
		c.Seen = map[string]string{}
	}
	return c
}

// change writes a changed copy of the state and makes it current. Changes come one after the
// other.
func (s *Store) change(change func(*state) error) error {
	s.write.Lock()
	defer s.write.Unlock()
	return s.changeLocked(change)
}

func (s *Store) changeLocked(change func(*state) error) error {
	st := s.state.Load().clone()
	if err := change(st); err != nil {
		return err
	}
	maps.DeleteFunc(st.Claims, func(key string, _ imagetag.Claim) bool { return st.Names[key] == "" })
	b, err := json.Marshal(st)
	if err != nil {
		return err
	}
	if err := writeState(s.statePath(), b); err != nil {
		return fmt.Errorf("write image names: %w", err)
	}
	close(s.state.Swap(st).replaced)
	return nil
}
