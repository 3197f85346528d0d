package seed

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"skep/admin/config"
	"skep/net/link/linktest"
)

// The tests have a network of their own, so that no mistake reaches a real metadata service.
func TestMain(m *testing.M) { linktest.Main(m) }

const nodeFile = "swarm: {init: }\n"

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func b64(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

func gz(s string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write([]byte(s))
	_ = w.Close()
	return b.String()
}

type files map[string]string

func (f files) fs() fstest.MapFS {
	dir := fstest.MapFS{}
	for name, text := range f {
		dir[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return dir
}

// want is a Seed. interfaces are as in a node file, and warning is a part of the Warning.
type want struct {
	nodeFile, hostname, interfaces, warning string
	files                                   files
}

func (w want) compare(t *testing.T, s Seed) {
	t.Helper()
	if string(s.NodeFile) != w.nodeFile || s.Hostname != w.hostname {
		t.Errorf("the node file is %q and the host name %q; want %q and %q", s.NodeFile, s.Hostname, w.nodeFile, w.hostname)
	}
	if !strings.Contains(s.Warning, w.warning) || w.warning == "" && s.Warning != "" {
		t.Errorf("the warning is %q; want %q", s.Warning, w.warning)
	}
	if got := fmt.Sprintf("%s", s.Files); got != fmt.Sprint(w.files) {
		t.Errorf("the files are %s; want %s", got, w.files)
	}
	var network *config.Network
	if w.interfaces != "" {
		c, err := config.Parse([]byte("network: {interfaces: ["+w.interfaces+"]}"), "want")
		check(t, err)
		network = &c.Network
	}
	text := cmp.Transformer("text", func(s fmt.Stringer) string { return s.String() })
	if diff := cmp.Diff(network, s.Network, text, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("network (-want +got):\n%s", diff)
	}
}

func TestFromDir_TakesTheNewerNodeFileAndTheFilesBeside(t *testing.T) {
	dir := files{
		"swarm.yaml": "old", "Swarm.yaml.txt": "edited", "token": "t", "images/a.tar": "a",
		"README.txt": "", "._token": "", "System Volume Information/x": "",
	}.fs()
	dir["Swarm.yaml.txt"].ModTime = time.Unix(1, 0)
	dir["link"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("token")}
	s, name, err := FromDir(dir)
	if err != nil || name != "Swarm.yaml.txt" {
		t.Fatal(name, err)
	}
	want{nodeFile: "edited", warning: "ignoring the older swarm.yaml.", files: files{"token": "t", "images/a.tar": "a"}}.compare(t, s)

	s, name, err = FromDir(files{"swarm.yaml": "\ufeff# nothing\r\n\r\n---\r\n"}.fs())
	if err != nil || name != "swarm.yaml" || s.NodeFile != nil {
		t.Errorf("comments are the node file %q, %q: %v", name, s.NodeFile, err)
	}
	if _, _, err = FromDir(files{"swarm.yaml": strings.Repeat("x", maxSize+1)}.fs()); !strings.Contains(fmt.Sprint(err), "larger than") {
		t.Errorf("a large node file: %v", err)
	}
}

// The kernel shows an item as a link to a directory with the content in "raw".
func TestFromFirmware_ReadsItemsAsFiles(t *testing.T) {
	root := t.TempDir()
	check(t, os.CopyFS(root, files{"by_key/1/raw": nodeFile, "by_key/2/raw": "secret", "by_key/2/size": "6"}.fs()))
	s, err := fromItems(root + "/by_name")
	check(t, err)
	want{}.compare(t, s)
	check(t, os.MkdirAll(root+"/by_name/keys", 0o755))
	for name, to := range map[string]string{"swarm.yaml": "../by_key/1", "keys/token": "../../by_key/2"} {
		check(t, os.Symlink(to, filepath.Join(root, "by_name", name)))
	}
	s, err = fromItems(root + "/by_name")
	check(t, err)
	want{nodeFile: nodeFile, files: files{"keys/token": "secret"}}.compare(t, s)
}

func TestUserData_HasManyForms(t *testing.T) {
	const head = "#cloud-config\n"
	aliases := head + "a0: &a0 [x, x]\n"
	for i := range 40 {
		aliases += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for name, c := range map[string]struct {
		data string
		want want
	}{
		"plain":            {nodeFile, want{nodeFile: nodeFile}},
		"wrong":            {"swram: [", want{nodeFile: "swram: ["}},
		"gzip in base64":   {b64(gz(nodeFile)) + "\n", want{nodeFile: nodeFile}},
		"empty":            {head, want{}},
		"only a host name": {head + "hostname: My_VM.example.com", want{hostname: "My-VM"}},
		"keys of a file":   {head + nodeFile, want{nodeFile: head + nodeFile}},
		"mixed keys":       {head + nodeFile + "runcmd: []", want{warning: `other keys ["runcmd"]`}},
		"write_files": {head + `packages: [skep]
write_files:
- {path: /etc/swarm.yaml, encoding: gz+b64, content: ` + b64(gz(nodeFile)) + `}
- {path: /etc/skep/token, content: a, permissions: "0600"}
- {path: /etc/skep/token, encoding: gzip, append: true, content: !!binary ` + b64(gz("b")) + `}
- {path: /etc/skep/../passwd, content: x}`, want{nodeFile: nodeFile, files: files{"token": "ab"}}},
		"bad encoding": {head + "write_files: [{path: /etc/swarm.yaml, encoding: rot13}]", want{warning: `"rot13" is unknown`}},
		"script":       {"#!/bin/sh\n", want{warning: "user-data is not used: it is a script"}},
		"multipart":    {"Content-Type: multipart/mixed\n", want{warning: "its format is not supported"}},
		"Terraform's":  {gz(message("text/x-shellscript\n\n#!/bin/sh", "text/cloud-config\n\n"+nodeFile)), want{nodeFile: nodeFile}},
		"parts in base64": {
			"From nobody Tue Dec 1\n" + message("text/plain\nContent-Transfer-Encoding: base64\n\n"+b64(head+nodeFile), "text/cloud-config\n\nhostname: a"),
			want{nodeFile: head + nodeFile, hostname: "a"},
		},
		"only foreign parts": {message("text/cloud-config-archive\n\n- a", "text/cloud-config\n\n## template: jinja\n{{"), want{warning: "its format is not supported"}},
		"a wrong part":       {message("text/cloud-config\n\n" + nodeFile + "runcmd: []"), want{warning: `other keys ["runcmd"]`}},
		"gzip bomb":          {gz(strings.Repeat(" ", 2*maxSize)), want{warning: "larger than"}},
		"aliases":            {aliases, want{warning: "more than 10000 values"}},
		"cycle":              {head + "a: &a [*a]", want{warning: "more than 10000 values"}},
	} {
		t.Run(name, func(t *testing.T) {
			var s Seed
			s.addUserData("user-data", []byte(c.data))
			c.want.compare(t, s)
		})
	}
}

// message returns a MIME message. Each part begins with its type.
func message(parts ...string) string {
	text := "Content-Type: multipart/mixed; boundary=\"B\"\nMIME-Version: 1.0\n"
	for _, part := range parts {
		text += "\n--B\nContent-Type: " + part
	}
	return strings.ReplaceAll(text+"\n--B--\n", "\n", "\r\n")
}

// On Proxmox the vendor-data is the user's.
func TestVendorData_IsAProblemOnlyIfItIsMeantForSkep(t *testing.T) {
	for data, warning := range map[string]string{
		"#!/bin/sh\n": "",
		message("text/x-shellscript\n\n#!/bin/sh"):    "",
		message("text/cloud-config\n\nruncmd: [ls]"):  "",
		"#cloud-config\n" + nodeFile + "runcmd: [ls]": "it mixes",
	} {
		var s Seed
		s.addUserData("vendor-data", []byte(data))
		want{warning: warning}.compare(t, s)
	}
}

func FuzzSources(f *testing.F) {
	for _, c := range drives() {
		for _, text := range c.drive {
			f.Add(text)
		}
	}
	f.Add(droplet)
	f.Add(string(packet("1 x")))
	f.Fuzz(func(t *testing.T, text string) {
		var s Seed
		s.addUserData("", []byte(text))
		s.addVMwareMetadata("", []byte(text))
		for _, parse := range []func([]byte, *network) error{parseENI, parseNetworkData, parseDroplet} {
			new(Seed).addNetwork("", []byte(text), parse)
		}
		_, _ = readPacket(strings.NewReader(text))
		for name := range s.Files {
			if !filepath.IsLocal(name) {
				t.Errorf("the file %q is outside", name)
			}
		}
		if _, err := config.Parse(fmt.Appendf(nil, "hostname: %q", firstLabel(text)), ""); err != nil && firstLabel(text) != "" {
			t.Error(err)
		}
	})
}
