package connect

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	dockerconfig "github.com/docker/cli/cli/config"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/durable"
)

// A context's certificate ends. This file warns of that, and replaces it.

// formerSuffix ends the name of the directory with a context's keys while they are being replaced.
const formerSuffix = ".former"

// ReplaceKeys gives a context other certificates and another key, or leaves it as it is. Docker's store deletes the old
// files before it writes the new ones, so a full disk would lock the user out.
func ReplaceKeys(s store.Store, name string, keys *dockercontext.TLSData) error {
	dir := s.GetStorageInfo(name).TLSPath
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	staged := store.New(scratch, store.Config{})
	if err = staged.ResetEndpointTLSMaterial(name, docker.DockerEndpoint, keys.ToStoreTLSData()); err != nil {
		return err
	}
	next := staged.GetStorageInfo(name).TLSPath
	if err = errors.Join(durable.SyncDir(filepath.Join(next, docker.DockerEndpoint)), durable.SyncDir(next)); err != nil {
		return err
	}
	// Former keys are a leftover only once the context has keys. Otherwise they are its only ones.
	err = recoverKeys(s, name)
	if errors.Is(err, os.ErrNotExist) { // these are the context's first keys
		return errors.Join(os.Rename(next, dir), durable.SyncDir(filepath.Dir(dir)))
	}
	if err != nil {
		return err
	}
	if err = errors.Join(os.RemoveAll(dir+formerSuffix), os.Rename(dir, dir+formerSuffix)); err != nil {
		return err
	}
	if err = os.Rename(next, dir); err != nil {
		return errors.Join(err, recoverKeys(s, name))
	}
	if err = durable.SyncDir(filepath.Dir(dir)); err != nil {
		return err
	}
	return os.RemoveAll(dir + formerSuffix)
}

// recoverKeys puts back the keys of a context for which [ReplaceKeys] has stopped between its two renames. It fails if
// the context has no keys afterwards.
func recoverKeys(s store.Store, name string) error {
	dir := s.GetStorageInfo(name).TLSPath
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	return os.Rename(dir+formerSuffix, dir)
}

// WithKeys returns a client for an endpoint that uses other keys. The caller closes it.
func WithKeys(at docker.Endpoint, keys *dockercontext.TLSData) (client.APIClient, error) {
	at.TLSData = keys
	n, err := newNode(at, nil, nil)
	if err != nil {
		return nil, err
	}
	return n.client, nil
}

// endNotice says when a certificate ends or has ended, and how to get the next. It is empty while the end is far.
// context is empty for the default context.
func endNotice(cert *x509.Certificate, context string, now time.Time) string {
	c := api.UserCertificateOf(cert)
	if c.Expires.Sub(now) > c.Notice() {
		return ""
	}
	verb := "expires"
	if now.After(c.Expires) {
		verb = "expired"
	}
	way := NewContextAdvice(cert, context)
	swarmRenews := cert.Issuer.CommonName == api.UsersAuthorityName && c.Role == "admin" && now.Before(c.Expires)
	if context != "" && (swarmRenews || AuthoritiesOf(cert) != "") {
		way = fmt.Sprintf("Renew it: skep --context %s credentials renew", context)
	}
	return fmt.Sprintf("Your certificate %s on %s. %s", verb, c.Expires.Local().Format("2006-01-02 15:04 MST"), way)
}

// NewContextAdvice tells the holder of a certificate who cannot renew it how to get another.
func NewContextAdvice(cert *x509.Certificate, context string) string {
	advice := "An admin, or root on a manager, can issue a new one: " + api.UserCertificateOf(cert).AddCommand() + "  # with --host as before"
	if cert.Issuer.CommonName != api.UsersAuthorityName {
		advice += fmt.Sprintf("\nThe owner of the CA %q can also issue one.", cert.Issuer.CommonName)
	}
	return fmt.Sprintf("%s\nThen run here: skep context import %s FILE", advice, cmp.Or(context, "NAME"))
}

// AuthoritiesOf returns the directory in which skep credentials SWARM keeps the issuer of a certificate, or "" if this
// computer has none.
func AuthoritiesOf(cert *x509.Certificate) string {
	swarm, ok := strings.CutPrefix(cert.Issuer.CommonName, "operators of ")
	dir := filepath.Join(dockerconfig.Dir(), "skep", swarm)
	if _, err := os.Stat(dir); !ok || err != nil || store.ValidateContextName(swarm) != nil {
		return ""
	}
	return dir
}
