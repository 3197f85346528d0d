package treetest

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// built lists the files of a release, each with the place that names it.
var built = []struct{ name, script, code string }{
	{"skep_VERSION_amd64.deb", "packaging/host/packages", `"skep_${version}_$arch.deb"`},
	{"skep-VERSION-1.x86_64.rpm", "packaging/host/packages", `"skep-$version-1.$machine.rpm"`},
	{"skep-VERSION-linux-amd64.tar.gz", "packaging/host/packages", "name=skep-$version-linux-$arch\n"},
	{"skep-VERSION-amd64", "packaging/disk/outputs.go", `name := "skep-" + b.version + "-" + b.target.arch` + "\n"},
	{"skep-VERSION-amd64.img.zst", "packaging/disk/outputs.go", `name + ".img.zst"`},
	{"skep-VERSION-amd64.qcow2", "packaging/disk/outputs.go", `name + ".qcow2"`},
	{"skep-VERSION-amd64.iso", "packaging/disk/outputs.go", `name + ".iso"`},
	{"skep-VERSION-amd64.update", "admin/cli/oscmd/sign.go", `"skep-%s-%s.update", s.Version, s.Architecture`},
}

// An example names a file as the build does, with the word VERSION or a version of three numbers.
func TestDocs_FileNamesAreTheBuilds(t *testing.T) {
	t.Chdir(root)
	written := map[string]bool{}
	for _, file := range built {
		script, err := os.ReadFile(file.script)
		if err != nil {
			t.Fatal(err)
		}
		written[file.name] = strings.Contains(string(script), file.code)
		if !written[file.name] {
			t.Errorf("%s no longer writes %s", file.script, file.name)
		}
	}
	example := regexp.MustCompile(`\bskep[-_](?:v?\d|[A-Z])[\w.-]*\.[a-z]\w+`)
	version := regexp.MustCompile(`\d+\.\d+\.\d+(?:-\d+(-))?`)
	arch := strings.NewReplacer("ARCH", "amd64", "arm64", "amd64", "aarch64", "x86_64")
	found := 0
	for path, text := range sources(t, ".md") {
		for _, name := range example.FindAllString(text, -1) {
			found++
			if !written[arch.Replace(version.ReplaceAllString(name, "VERSION$1"))] {
				t.Errorf("%s: the build writes no file %s", path, name)
			}
		}
	}
	if found < 15 {
		t.Errorf("found only %d names", found)
	}
}
