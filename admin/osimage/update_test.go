package osimage_test

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"aead.dev/minisign"

	"skep/admin/osimage"
	"skep/store/needs"
)

type pair struct {
	pub  minisign.PublicKey
	priv minisign.PrivateKey
}

func newPair(t *testing.T) pair {
	t.Helper()
	pub, priv, err := osimage.NewKey("")
	if err != nil {
		t.Fatal(err)
	}
	var p pair
	if p.pub, err = osimage.ParseKey(string(pub)); err != nil {
		t.Fatal(err)
	}
	if p.priv, err = osimage.ParsePrivateKey(string(priv), ""); err != nil {
		t.Fatal(err)
	}
	return p
}

// create is a bundle of small files.
func create(t *testing.T, key minisign.PrivateKey, arch string) []byte {
	t.Helper()
	dir := t.TempDir()
	s := osimage.UpdateSource{Version: "v2", Architecture: arch, Kernel: filepath.Join(dir, "k"), Initramfs: filepath.Join(dir, "i"), Key: key}
	for path, text := range map[string]string{s.Kernel: "the kernel", s.Initramfs: strings.Repeat("the initramfs", 1000)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	if err := osimage.CreateUpdate(&out, s); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

type member struct{ name, text string }

func members(t *testing.T, b []byte) (all []member) {
	t.Helper()
	for r := tar.NewReader(bytes.NewReader(b)); ; {
		h, err := r.Next()
		if err == io.EOF {
			return all
		}
		text, read := io.ReadAll(r)
		if err != nil || read != nil {
			t.Fatal(err, read)
		}
		all = append(all, member{h.Name, string(text)})
	}
}

func pack(t *testing.T, all []member) []byte {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, m := range all {
		if err := w.WriteHeader(&tar.Header{Name: m.name, Size: int64(len(m.text)), Mode: 0o644}); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(w, m.text)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestUnpack_TakesWhatWasSignedInAnyOrder(t *testing.T) {
	k := newPair(t)
	b := create(t, k.priv, "")
	all := members(t, b)
	for i := range all { // as somebody's own tar would have it
		all[i].name = "./" + all[i].name
	}
	all[0], all[3] = all[3], all[0]
	for _, b := range [][]byte{b, pack(t, all)} {
		dir := t.TempDir()
		m, err := osimage.UnpackUpdate(bytes.NewReader(b), dir, []minisign.PublicKey{newPair(t).pub, k.pub})
		if err != nil || m.Version != "v2" {
			t.Fatalf("got %v, %v", m, err)
		}
		for _, name := range osimage.UpdateFiles() {
			if sum, err := osimage.Sum(filepath.Join(dir, name)); err != nil || sum != m.SHA256[name] {
				t.Errorf("%s: %s, %v; want %s", name, sum, err, m.SHA256[name])
			}
		}
	}
}

func TestUnpack_RefusesAllElse(t *testing.T) {
	k, other := newPair(t), newPair(t)
	good := create(t, k.priv, "")
	change := func(f func([]member) []member) []byte { return pack(t, f(members(t, good))) }
	tests := []struct {
		name string
		b    []byte
		keys []minisign.PublicKey
		want string
	}{
		{"no key", good, nil, "no public key to verify the update with"},
		{"another key", good, []minisign.PublicKey{other.pub}, "but this node trusts"},
		{"empty", nil, nil, "not an OS update"},
		{"no tar", []byte("slot=A, and a page of text"), nil, "not an OS update"},
		{"changed manifest", change(func(m []member) []member {
			m[0].text = strings.Replace(m[0].text, "v2", "v3", 1)
			return m
		}), nil, "the file was changed after"},
		{"changed kernel", change(func(m []member) []member { m[2].text = "a kernel"; return m }), nil, "vmlinuz does not match its signed checksum"},
		{"no initramfs", change(func(m []member) []member { return m[:3] }), nil, "initrd.zst is missing"},
		{"no signature", change(func(m []member) []member { return append(m[:1], m[2:]...) }), nil, "manifest.json.minisig is missing"},
		{"one twice", change(func(m []member) []member { return append(m, m[2]) }), nil, "contains vmlinuz twice"},
		{"a path", change(func(m []member) []member { return append(m, member{"../grubenv", "x"}) }), nil, "unexpected file ../grubenv"},
		{"another machine's", create(t, k.priv, "s390x"), nil, "the update is for s390x"},
	}
	for _, n := range []int{600, 1600, 2700, 5000, len(good) - 2000} {
		tests = append(tests, struct {
			name string
			b    []byte
			keys []minisign.PublicKey
			want string
		}{"cut", good[:n], nil, "is truncated"})
	}
	for _, tt := range tests {
		if tt.keys == nil && tt.name != "no key" {
			tt.keys = []minisign.PublicKey{k.pub}
		}
		dir := t.TempDir()
		m, err := osimage.UnpackUpdate(bytes.NewReader(tt.b), dir, tt.keys)
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s (%d bytes): got %v, %v; want %q", tt.name, len(tt.b), m, err, tt.want)
		}
		if _, err := os.Stat(filepath.Join(dir, osimage.ManifestName)); err == nil {
			t.Errorf("%s: left a manifest", tt.name)
		}
	}
}

func TestManifest_DigestIsOfBothFiles(t *testing.T) {
	m := func(kernel, initramfs string) string {
		return osimage.Manifest{Version: kernel, SHA256: map[string]string{osimage.Kernel: kernel, osimage.Initramfs: initramfs}}.Digest()
	}
	if m("aa", "bb") == m("cc", "bb") || m("aa", "bb") == m("aa", "cc") {
		t.Error("an update of one file is not told from what was there")
	}
}

func TestParseKey_TakesTheFileAndTheLine(t *testing.T) {
	pub, _, err := osimage.NewKey("")
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(pub), "\n")
	for _, text := range []string{string(pub), line, " " + strings.TrimSpace(line), strings.ReplaceAll(string(pub), "\n", "\r\n")} {
		if _, err := osimage.ParseKey(text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
	for _, text := range []string{"", "RW", "untrusted comment: minisign public key", "/etc/skep/minisign.pub"} {
		if k, err := osimage.ParseKey(text); err == nil {
			t.Errorf("%q is key %v", text, k)
		}
	}
}

func TestBundle_MinisignReadsOursAndWeReadMinisigns(t *testing.T) {
	tool := needs.Program(t, "minisign")
	dir := t.TempDir()
	run := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), tool, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("minisign %s: %v\n%s", args, err, out)
		}
	}
	read := func(name string) string {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	run("-G", "-W", "-p", "key.pub", "-s", "key")
	priv, err := osimage.ParsePrivateKey(read("key"), "")
	if err != nil {
		t.Fatal(err)
	}
	pub, err := osimage.ParseKey(read("key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	all := members(t, create(t, priv, ""))
	for _, m := range all[:2] {
		if err := os.WriteFile(filepath.Join(dir, m.name), []byte(m.text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run("-V", "-p", "key.pub", "-m", all[0].name)

	run("-S", "-s", "key", "-m", all[0].name)
	all[1].text = read(all[1].name)
	if _, err := osimage.UnpackUpdate(bytes.NewReader(pack(t, all)), t.TempDir(), []minisign.PublicKey{pub}); err != nil {
		t.Errorf("signed by minisign: %v", err)
	}
	run("-S", "-l", "-s", "key", "-m", all[0].name)
	all[1].text = read(all[1].name)
	if _, err := osimage.UnpackUpdate(bytes.NewReader(pack(t, all)), t.TempDir(), []minisign.PublicKey{pub}); err != nil {
		t.Errorf("signed by minisign in the old way: %v", err)
	}
}
