package connect

import (
	"bytes"
	"crypto/x509"
	"maps"
	"path/filepath"
	"slices"

	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"
	"github.com/moby/sys/atomicwriter"

	"skep/pki"
)

// docker and curl only know a context's ca.pem. To pin the managers for them too, that file gets one trust anchor for
// each manager, and the server CA moves into the context's metadata.

// anchoredKeys returns the machine keys in a ca.pem.
func anchoredKeys(ca []byte) (keys []pki.MachineKey) {
	certs, _ := pki.ParseChain(ca) // a file that this package wrote is valid
	for _, cert := range certs {
		if key := pki.MachineKeyIn(cert); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

func loadRecordAndKeys(s store.Reader, name string) (record, *dockercontext.TLSData, error) {
	meta, err := s.GetMetadata(name)
	if err != nil {
		return record{}, nil, err
	}
	r, err := recordOf(meta)
	if err != nil {
		return record{}, nil, err
	}
	keys, err := dockercontext.LoadTLSData(s, name, docker.DockerEndpoint)
	return r, keys, err
}

// LoadKeys returns a context's keys with its server CA, or nil if it has no keys.
func LoadKeys(s store.Reader, name string) (*dockercontext.TLSData, error) {
	r, keys, err := loadRecordAndKeys(s, name)
	if keys != nil && r.ServerCA != "" && len(anchoredKeys(keys.CA)) > 0 {
		keys.CA = []byte(r.ServerCA)
	}
	return keys, err
}

// WriteTrustAnchors makes a context's ca.pem match its pinned managers.
func WriteTrustAnchors(s store.Store, name string) error {
	r, keys, err := loadRecordAndKeys(s, name)
	if err != nil || keys == nil || r.ServerCA == "" {
		return err
	}
	present := anchoredKeys(keys.CA)
	if len(present) == 0 && string(keys.CA) != r.ServerCA {
		return nil // the file has new CAs, and is their only copy until the next command records them
	}
	wanted := r.managerKeys()
	cas, err := pki.ParseChain([]byte(r.ServerCA))
	if err != nil || slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return !pki.AllowsMachineCAs(ca) }) {
		wanted = nil
	}
	if slices.Equal(present, wanted) {
		return nil
	}
	var text bytes.Buffer
	for _, key := range wanted {
		anchor, err := key.TrustAnchor(cas[0])
		if err != nil {
			return err
		}
		text.Write(anchor)
	}
	if len(wanted) == 0 {
		text.WriteString(r.ServerCA)
	}
	return atomicwriter.WriteFile(filepath.Join(s.GetStorageInfo(name).TLSPath, docker.DockerEndpoint, "ca.pem"), text.Bytes(), 0o600)
}

// UnanchoredPins returns the fingerprints of a context's pinned managers, unless its ca.pem enforces them.
func UnanchoredPins(s store.Reader, name string) (pins []string, err error) {
	r, keys, err := loadRecordAndKeys(s, name)
	if err != nil || keys == nil || len(anchoredKeys(keys.CA)) > 0 {
		return nil, err
	}
	for _, key := range r.managerKeys() {
		pins = append(pins, key.Fingerprint())
	}
	return pins, nil
}

// WithSwarmOf returns the metadata fields of a new context, plus what an existing context knows about the same swarm.
func WithSwarmOf(s store.Reader, name string, fields map[string]any) map[string]any {
	meta, _ := s.GetMetadata(name) // a context that does not exist knows nothing
	merged := map[string]any{}
	for _, field := range []string{swarmField, learnedField} {
		if value, ok := fieldsOf(meta)[field]; ok {
			merged[field] = value
		}
	}
	maps.Copy(merged, fields)
	return merged
}

// WithPinsOf returns the metadata fields of another user's context, plus the swarm and the pinned managers of an existing
// context. It leaves out the addresses at which they were added, which may have this user's ssh login.
func WithPinsOf(s store.Reader, name string, fields map[string]any) map[string]any {
	r, _, err := loadRecordAndKeys(s, name)
	if err != nil || r.ID == "" {
		return fields
	}
	shared := record{ID: r.ID, Pinned: r.Pinned, Root: r.Root}
	for _, key := range r.managerKeys() {
		shared.Machines = append(shared.Machines, knownMachine{Key: key, Manager: true})
	}
	merged := map[string]any{}
	maps.Copy(merged, fields)
	merged[swarmField] = shared
	if r.Pinned && len(r.Learned) > 0 { // these can vouch for a new manager, and are there if a floating address is not
		merged[learnedField] = r.Learned
	}
	return merged
}
