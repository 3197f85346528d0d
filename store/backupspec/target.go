package backupspec

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// Kind is a kind of storage.
type Kind string

// The kinds.
const (
	Folder Kind = "folder"
	S3     Kind = "s3"
	SFTP   Kind = "sftp"
)

// StateRepository is the name of the repository of the swarm's state, below a target.
const StateRepository = "swarm"

// VolumeRepository returns the name of the repository of a volume, below a target.
func VolumeRepository(volume string) string { return "volumes/" + volume }

// ImageRepository is the name of the repository of the images that no registry has, below a target.
const ImageRepository = "images"

// BucketLookup says where a request to S3 names the bucket. If it is empty, that is the host name for
// the providers that are known to prefer it, and the path for all others.
type BucketLookup string

// The lookups, with the names of restic's option s3.bucket-lookup.
const (
	LookupDNS  BucketLookup = "dns"
	LookupPath BucketLookup = "path"
)

// Secret is a text that is hidden when it is printed or encoded.
type Secret string

// Format implements [fmt.Formatter].
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(hidden)") }

// MarshalText implements [encoding.TextMarshaler].
func (Secret) MarshalText() ([]byte, error) { return []byte("(hidden)"), nil }

// Target is a place for restic repositories, with all that is needed to use it.
type Target struct {
	Kind Kind
	// Host may have a port for S3, and always has one for SFTP.
	Host string
	// Path is the folder, or the prefix in the bucket. For SFTP it may be relative to the user's home.
	Path string
	// Password is that of the repositories.
	Password Secret
	// ReadOnly forbids all writes, also of locks. It is set by a caller, not by the target's text.
	ReadOnly bool

	Bucket, Region, AccessKey string
	SecretKey, SessionToken   Secret
	BucketLookup              BucketLookup
	PlainHTTP                 bool
	// CACert is PEM. If it is set, it replaces the system's authorities.
	CACert string

	User                string
	SSHKey, SSHPassword Secret
	// HostKeys are the keys of which the server must have one.
	HostKeys []ssh.PublicKey
}

// ParseTarget reads a target from lines of the form KEY=value, with the names of restic's
// environment variables. Its errors show no values.
func ParseTarget(data []byte) (Target, error) {
	vars, err := readVariables(data)
	if err != nil {
		return Target{}, err
	}
	if err = require(vars, varRepository, varPassword); err != nil {
		return Target{}, err
	}
	t := Target{Password: Secret(vars[varPassword])}
	if err = t.setAddress(vars[varRepository]); err != nil {
		return Target{}, fmt.Errorf("%s: %w", varRepository, err)
	}
	if err = t.setCredentials(vars); err != nil {
		return Target{}, err
	}
	return t, nil
}

// String returns the address as restic writes it.
func (t Target) String() string { return t.Address("") }

// Address returns the address of a repository below the target, as restic writes it.
func (t Target) Address(repository string) string {
	dir := path.Join(t.Path, repository)
	switch {
	case t.Kind == SFTP:
		return "sftp://" + t.User + "@" + t.Host + "/" + dir
	case t.Kind == S3 && t.PlainHTTP:
		return "s3:http://" + path.Join(t.Host, t.Bucket, dir)
	case t.Kind == S3:
		return "s3:https://" + path.Join(t.Host, t.Bucket, dir)
	}
	return dir
}

func require(vars map[string]string, names ...string) error {
	for _, name := range names {
		if vars[name] == "" {
			return fmt.Errorf("%s is missing or empty", name)
		}
	}
	return nil
}

func (t *Target) setCredentials(vars map[string]string) error {
	for _, name := range slices.Concat(variablesOf(S3), variablesOf(SFTP)) {
		if vars[name] != "" && !slices.Contains(variablesOf(t.Kind), name) {
			return fmt.Errorf("%s does not apply to a target of the kind %s: remove it", name, t.Kind)
		}
	}
	switch t.Kind {
	case S3:
		return t.setS3Credentials(vars)
	case SFTP:
		return t.setSFTPCredentials(vars)
	default:
		return nil
	}
}

func (t *Target) setS3Credentials(vars map[string]string) error {
	t.AccessKey = vars[varAccessKey]
	t.SecretKey = Secret(vars[varSecretKey])
	t.SessionToken = Secret(vars[varSessionToken])
	t.Region = vars[varRegion]
	switch lookup := BucketLookup(vars[varBucketLookup]); lookup {
	case "", "auto":
	case LookupDNS, LookupPath:
		t.BucketLookup = lookup
	default:
		return fmt.Errorf("%s must be auto, dns (the bucket is in the host name) or path", varBucketLookup)
	}
	t.CACert = vars[varCACert]
	if t.CACert != "" && t.PlainHTTP {
		return fmt.Errorf("%s does not apply to http: use https, or remove that variable", varCACert)
	}
	if t.CACert != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(t.CACert)) {
		return fmt.Errorf("%s is not a certificate: specify the contents of a PEM file, in single quotes", varCACert)
	}
	return require(vars, varAccessKey, varSecretKey)
}

func (t *Target) setSFTPCredentials(vars map[string]string) error {
	t.SSHKey = Secret(vars[varSSHKey])
	t.SSHPassword = Secret(vars[varSSHPassword])
	if t.SSHKey == "" && t.SSHPassword == "" {
		return fmt.Errorf("%s or %s is missing", varSSHKey, varSSHPassword)
	}
	if _, err := ssh.ParsePrivateKey([]byte(t.SSHKey)); t.SSHKey != "" && err != nil {
		return fmt.Errorf("%s is not a private key without a passphrase: specify the contents of the key file, in single quotes", varSSHKey)
	}
	var err error
	if t.HostKeys, err = parseHostKeys(vars[varSSHHostKey]); err != nil {
		host, port, _ := net.SplitHostPort(t.Host)
		return fmt.Errorf("%s %w: specify the output of `ssh-keyscan -p %s %s`, in single quotes", varSSHHostKey, err, port, host)
	}
	return nil
}

// parseHostKeys reads the lines of ssh-keyscan, of known_hosts, or of a public key's file.
func parseHostKeys(text string) ([]ssh.PublicKey, error) {
	var keys []ssh.PublicKey
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)) // A host's name passes for options.
		if err != nil {
			return nil, errors.New("is not a public key")
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("is missing")
	}
	return keys, nil
}
