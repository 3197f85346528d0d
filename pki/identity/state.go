package identity

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"skep/pki/seal"
)

// State is the content of the keystore, the encrypted file with a node's identity. Three kinds of keys are involved:
//   - The key encryption key (KEK) encrypts the keystore, and so is not part of State. It is in a file next to the
//     keystore or, with autolock, is the swarm's unlock key, which the operator keeps.
//   - The data encryption keys (DEKs) encrypt the node's other files.
//   - Key is the private key of the node's TLS certificate, and encrypts no files.
type State struct {
	// DEKs are the data encryption keys, which encrypt the node's other files. The first is active; the others only
	// decrypt older data. Only [Keystore.Lock], [Keystore.Unlocked] and [Keystore.RetireDEKs] change them.
	DEKs []seal.Secret `cbor:"deks"`
	// Locked is set if the KEK is the swarm's unlock key.
	Locked bool `cbor:"locked"`
	// KEKVersion is the version that the swarm's unlock key had when the KEK was set.
	KEKVersion uint64 `cbor:"kek_version"`

	// ClusterID and NodeID are empty if the node is not in a swarm. RaftID is empty if it is not a manager.
	ClusterID string `cbor:"cluster_id"`
	NodeID    string `cbor:"node_id"`
	RaftID    string `cbor:"raft_id"`
	// Epoch distinguishes a cluster from its state before a forced recovery.
	Epoch uint64 `cbor:"epoch"`

	// Advertise is the address at which other nodes reach this one, host:port.
	Advertise string `cbor:"advertise"`
	// ListenAs, AdvertiseAs and DataPathAs are addresses or interfaces as they
	// were requested. Interfaces are resolved at each start.
	ListenAs    string `cbor:"listen_as"`
	AdvertiseAs string `cbor:"advertise_as"`
	DataPathAs  string `cbor:"data_path_as"`
	// Peers are the last known managers, once for each address. The advertised one comes first.
	Peers []Peer `cbor:"peers"`
	// Founding is the initial state that the first leader of a new swarm writes to the store. It is cleared once that
	// is done.
	Founding []byte `cbor:"founding"`
	// Left is set if the node was in a swarm and an operator took it out. The
	// node file's init and join are then ignored.
	Left bool `cbor:"left"`
	// Rehearsal is set if the swarm was restored from a backup as a test, and must not affect the outside world. The
	// node needs to know that before it opens the store.
	Rehearsal bool `cbor:"rehearsal,omitempty"`

	// StaleKey is set if the KEK was replaced after the TLS key was stored. An old keystore in free disk blocks could
	// reveal that TLS key, so the node needs a new one. Changing Key clears the flag.
	StaleKey bool `cbor:"stale_key"`

	// Key and Certificate are the node's TLS private key and certificate, and Roots the CA certificates that it trusts.
	// All are in PEM.
	Key         seal.Secret `cbor:"key"`
	Certificate []byte      `cbor:"certificate"`
	Roots       []byte      `cbor:"roots"`
}

// Peer is a manager: its node ID and the host:port of its control port.
type Peer struct {
	NodeID string `cbor:"node_id"`
	Addr   string `cbor:"addr"`
}

func (s State) clone() State {
	s.DEKs = slices.Clone(s.DEKs)
	for i, k := range s.DEKs {
		s.DEKs[i] = slices.Clone(k)
	}
	s.Key = slices.Clone(s.Key)
	s.Certificate = slices.Clone(s.Certificate)
	s.Roots = slices.Clone(s.Roots)
	s.Founding = slices.Clone(s.Founding)
	s.Peers = slices.Clone(s.Peers)
	return s
}

// LogValue logs only the IDs.
func (s State) LogValue() slog.Value {
	return slog.GroupValue(slog.String("cluster", s.ClusterID), slog.String("node", s.NodeID))
}

// format is the version of the data directory's format. Increase it when an older Skep could not read, or would
// damage, what a newer one writes.
const format = 1

// envelope is the plain text of this package's encrypted files.
type envelope struct {
	Format  uint64          `cbor:"format"`
	Content cbor.RawMessage `cbor:"content"`
}

// encrypt encodes and encrypts v. The same domain is needed to decrypt it.
func encrypt(ring *seal.Keyring, domain string, v any) ([]byte, error) {
	mode, err := cbor.CoreDetEncOptions().EncMode()
	if err != nil {
		return nil, err
	}
	content, err := mode.Marshal(v)
	if err != nil {
		return nil, err
	}
	plain, err := mode.Marshal(envelope{format, content})
	if err != nil {
		return nil, err
	}
	return ring.Seal(seal.Domain(domain), plain), nil
}

// decrypt decrypts and decodes a file into v. It rejects other formats, and unknown fields, which the next write
// would otherwise drop.
func decrypt(ring *seal.Keyring, domain string, sealed []byte, v any) error {
	plain, err := ring.Open(seal.Domain(domain), sealed)
	if err != nil {
		return err
	}
	mode, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		MaxNestedLevels:   8,
	}.DecMode()
	if err != nil {
		return err
	}
	var e envelope
	if err := mode.Unmarshal(plain, &e); err != nil {
		return err
	}
	if e.Format != format {
		return fmt.Errorf("%w: it has format %d, but this version reads format %d", ErrFormat, e.Format, format)
	}
	return mode.Unmarshal(e.Content, v)
}

func keystoreRing(kek seal.Secret) (*seal.Keyring, error) {
	return seal.NewKeyring(kek.Derive("skep keystore"))
}
