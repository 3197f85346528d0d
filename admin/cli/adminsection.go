package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
	"skep/store/plaintext"
)

// maxNodeFile limits a file in which the admin section is updated, in bytes.
const maxNodeFile = 1 << 20

// adminKey matches the beginning of an admin section.
var adminKey = regexp.MustCompile(`(?m)^["']?admin["']? *:`)

// adminSection is what a swarm's node files need for its credentials.
type adminSection struct {
	clientCA, serverCert, serverBundle string
	// hosts are the managers' names and addresses, and port is their port.
	hosts []string
	port  string
	// otherCAs and otherHosts are what other nodes of the swarm have besides.
	otherCAs, otherHosts []string
	// vsock makes root on the hypervisor an admin.
	vsock bool
}

// newAdminSection returns the section for managers at those addresses, each host:port.
func newAdminSection(a authorities, addresses []string) (adminSection, error) {
	bundle, err := a.servers.Bundle()
	s := adminSection{clientCA: string(a.clients.PEM()), serverCert: string(a.servers.PEM()), serverBundle: string(bundle)}
	for _, at := range addresses {
		host, port, _ := net.SplitHostPort(at)
		s.hosts = config.Union(s.hosts, host)
		s.port = cmp.Or(s.port, port)
	}
	s.port = cmp.Or(s.port, apiPort)
	return s, err
}

func (s adminSection) listen() []string {
	if s.vsock {
		return []string{DefaultHost, "vsock://:2375", "tcp://:" + s.port}
	}
	return []string{DefaultHost, "tcp://:" + s.port}
}

// String returns the section. It begins with a newline, because the file that it is
// appended to may not end in one.
func (s adminSection) String() string {
	text := "\nadmin:\n" + listLine("listen", s.listen())
	if len(s.hosts) > 0 {
		text += listLine("hosts", s.hosts)
	}
	return text + s.tls()
}

func (s adminSection) tls() string {
	return "  tls:\n    client_ca: |\n" + indented(s.clientCA) +
		"    # This key can impersonate a node's admin API, but gives no access to one.\n    server_ca: |\n" + indented(s.serverBundle)
}

func listLine(key string, values []string) string {
	var quoted []string
	for _, v := range values {
		quoted = append(quoted, strconv.Quote(v))
	}
	return "  " + key + ": [" + strings.Join(quoted, ", ") + "]\n"
}

func indented(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString("      " + line)
	}
	return b.String()
}

// adminKeys are the keys of a node file that the section touches, or that decide whether it is needed.
type adminKeys struct {
	Encryption string
	Admin      struct {
		Listen, Hosts []string
		LocalExecOnly bool `yaml:"local_exec_only"`
		TLS           struct {
			ClientCA string `yaml:"client_ca"`
			ServerCA string `yaml:"server_ca"`
			Cert     string
		}
	}
}

// mergeInto returns a node file with the section. What the file's own section has
// stays.
func (s adminSection) mergeInto(text []byte) ([]byte, error) {
	var keys adminKeys
	if err := yaml.Unmarshal(text, &keys); err != nil {
		return nil, err
	}
	if !adminKey.Match(text) {
		return append(text, s.String()...), nil
	}
	patch, err := s.missingIn(keys)
	if err != nil || patch == "" {
		return text, err
	}
	return config.Patch(text, []byte("admin:\n"+patch))
}

// missingIn returns the lines that a node file's section lacks.
func (s adminSection) missingIn(keys adminKeys) (patch string, err error) {
	has := keys.Admin
	switch {
	case len(has.Listen) == 0:
		patch = listLine("listen", s.listen())
	case !slices.ContainsFunc(has.Listen, func(at string) bool { return strings.HasPrefix(at, "tcp://") }):
		patch = listLine("listen", config.Union(has.Listen, "tcp://:"+s.port))
	}
	if hosts := config.Union(has.Hosts, s.hosts...); len(hosts) > len(has.Hosts) {
		patch += listLine("hosts", hosts)
	}
	switch tls := has.TLS; {
	case tls.ClientCA+tls.ServerCA+tls.Cert == "":
		patch += s.tls()
	case !strings.Contains(tls.ClientCA, strings.TrimSpace(s.clientCA)) || !strings.Contains(tls.ServerCA, strings.TrimSpace(s.serverCert)):
		return "", errors.New("admin.tls in the node file has the CAs of another swarm; specify that swarm's name, or remove admin.tls to replace them")
	}
	return patch, nil
}

// update puts the section into a node file, which is created if it is missing. The
// file keeps its inode, because a shell may have it open.
func (s adminSection) update(path string) error {
	text, err := readNodeFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	merged, err := s.mergeInto(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if string(merged) == string(text) {
		return nil
	}
	return os.WriteFile(path, merged, 0o600)
}

func readNodeFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxNodeFile {
		return nil, fmt.Errorf("%s is not a node file; want a regular file of at most %d MiB", path, maxNodeFile>>20)
	}
	text, err := os.ReadFile(path)
	return plaintext.Normalize(text), err
}

// isNodeFile reports whether a text is a mapping with one section admin.
func isNodeFile(text []byte) bool { return yaml.Unmarshal(text, new(adminKeys)) == nil }

// appendedTo returns the path of the file that out writes to, if that has an admin
// section already. Only Linux names an open file; elsewhere it is found only in the
// working directory.
func appendedTo(out io.Writer) string {
	f, ok := out.(*os.File)
	if !ok {
		return ""
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	named, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(f.Fd())))
	beside, _ := filepath.Glob("*")
	for _, path := range append([]string{named}, beside...) {
		if other, err := os.Stat(path); err == nil && os.SameFile(info, other) {
			// A log that has the output of an earlier run is no node file.
			if text, _ := readNodeFile(path); adminKey.Match(text) && isNodeFile(text) {
				return path
			}
		}
	}
	return ""
}
