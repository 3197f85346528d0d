package ca

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"

	"github.com/containerd/errdefs"

	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// request is a certificate request with a valid signature of its key.
type request struct {
	csr  []byte
	key  crypto.PublicKey
	hash [32]byte // of the key
}

func parseRequest(csr []byte) (*request, error) {
	key, err := pki.ParseRequest(csr)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "parse request: %w", err)
	}
	return &request{csr: csr, key: key, hash: sha256.Sum256(der)}, nil
}

// byKey returns the node whose last certificate is for a key.
func byKey(snap *store.Snapshot, hash [32]byte) *object.Node {
	for n := range snap.Nodes.By(store.ByKey, string(hash[:])) {
		return n
	}
	return nil
}
