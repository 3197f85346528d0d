package httproute

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/crypto/bcrypt"

	"skep/store"
	"skep/store/httpspec"
	"skep/store/plaintext"
)

const (
	stackLabel = "com.docker.stack.namespace"
	// maxSecret is the most bytes of a certificate with its key, or of users. They go to the nodes as one item.
	maxSecret = 32 << 10
	// maxCost is the highest cost of a bcrypt hash. Anybody can make the proxy compute one.
	maxCost = 14
)

// Pair is the certificate of a secret. Chain and Key are in PEM.
type Pair struct {
	SecretID   string
	Chain, Key []byte
	Leaf       *x509.Certificate
}

// KeyPair returns the certificate that a route of a service has in a secret. Like those of [Draft.Users], its
// errors repeat nothing of the secret.
func (d Draft) KeyPair(service swarm.Annotations, r *httpspec.Route) (Pair, error) {
	id, text, err := d.read(service, r.Secret)
	var pair Pair
	if err == nil {
		pair, err = parsePair(text)
	}
	if err != nil {
		return Pair{}, fmt.Errorf("label %s: secret %s %w", r.Label("tls"), r.Secret, err)
	}
	pair.SecretID = id
	return pair, nil
}

// Users returns the bcrypt hashes, by name, of the users of a route; nil if it needs no password.
func (d Draft) Users(service swarm.Annotations, r *httpspec.Route) (map[string]string, error) {
	if r.Auth == "" {
		return nil, nil
	}
	_, text, err := d.read(service, r.Auth)
	var users map[string]string
	if err == nil {
		users, err = parseUsers(string(text))
	}
	if err != nil {
		return nil, fmt.Errorf("label %s: secret %s %w", r.Label("auth"), r.Auth, err)
	}
	return users, nil
}

func (d Draft) read(service swarm.Annotations, name string) (id string, text []byte, err error) {
	id, data, ok := d.secret(service, name)
	switch {
	case !ok:
		return "", nil, errors.New("not found")
	case len(data) > maxSecret:
		return "", nil, fmt.Errorf("has more than %d KiB", maxSecret>>10)
	}
	return id, plaintext.Normalize(data), nil
}

// secret finds the secret that a service's label names. In a stack, the stack's own secret of that name
// comes first. A secret that is drafted has no ID.
func (d Draft) secret(service swarm.Annotations, name string) (id string, data []byte, ok bool) {
	names := []string{name}
	if stack := service.Labels[stackLabel]; stack != "" {
		names = []string{stack + "_" + name, name}
	}
	for _, n := range names {
		if data, ok = d.Secrets[n]; ok {
			return "", data, true
		}
		for secret := range d.State.Secrets.By(store.ByName, n) {
			if secret.Spec.Name == n {
				return secret.ID, secret.Spec.Data, true
			}
		}
	}
	return "", nil, false
}

func parsePair(text []byte) (p Pair, err error) {
	// Where two files were joined, a newline may be missing, or a byte-order mark in the way.
	text = []byte(strings.ReplaceAll(string(text), "-----BEGIN", "\n-----BEGIN"))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "CERTIFICATE":
			p.Chain = append(p.Chain, pem.EncodeToMemory(block)...)
		case block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "":
			return p, errors.New("has a password-protected key: remove the password with 'openssl pkey'")
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			p.Key = pem.EncodeToMemory(block)
		}
	}
	if len(p.Chain) == 0 || len(p.Key) == 0 {
		return p, errors.New("must have a certificate and its private key, in PEM format, as 'cat fullchain.pem privkey.pem' prints them")
	}
	pair, err := tls.X509KeyPair(p.Chain, p.Key)
	if err != nil {
		return p, fmt.Errorf("must begin with the certificate that its key belongs to: %w", err)
	}
	p.Leaf = pair.Leaf
	return p, nil
}

func parseUsers(text string) (map[string]string, error) {
	users := map[string]string{}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, hash, _ := strings.Cut(line, ":")
		cost, err := bcrypt.Cost([]byte(hash))
		switch {
		case name == "" || err != nil || len(hash) != 60 || !utf8.ValidString(line):
			return nil, fmt.Errorf("line %d: expected NAME:HASH with a bcrypt hash, as 'htpasswd -nB NAME' prints it", i+1)
		case cost > maxCost:
			return nil, fmt.Errorf("line %d: the bcrypt hash has the cost %d, but the limit is %d", i+1, cost, maxCost)
		case users[name] != "":
			return nil, fmt.Errorf("line %d: an earlier line has the same user name", i+1)
		}
		users[name] = hash
	}
	if len(users) == 0 {
		return nil, errors.New("has no user: expected lines of NAME:HASH, as 'htpasswd -nB NAME' prints them")
	}
	return users, nil
}
