package builder_test

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"skep/exec/buildspec"
	"skep/exec/rootfs"
	"skep/store/needs"
)

// optionCases are instructions with one option in «». With it, the build must end otherwise than without it.
const optionCases = `ADD «--chown=1» a /
ADD «--chmod=700» a /
WORKDIR /w;ADD «--link» --chown=1 a .
ADD «--keep-git-dir» a /
ADD «--checksum=sha256:0» a /
ADD «--unpack=false» t.tar /
ADD «--exclude=b» d /
ADD «--exclude=file» t.tar /
COPY «--chown=1» a /
COPY «--chmod=700» a /
COPY «--from=other» a /
WORKDIR /w;COPY «--link» --chown=1 d .
COPY «--exclude=b» d /
COPY «--parents» d/b /
ENV «--unset» A=1
FROM «--reset=cmd» other
FROM «--platform=linux/s390x» other
HEALTHCHECK «--interval=1s» CMD a
HEALTHCHECK «--timeout=1s» CMD a
HEALTHCHECK «--start-period=1s» CMD a
HEALTHCHECK «--start-interval=1s» CMD a
HEALTHCHECK «--retries=1» CMD a
RUN «--device=a.com/b=c» a
RUN «--network=none» a
RUN «--security=insecure» a
RUN «--mount=type=ssh» a
RUN --mount=target=/m«,type=tmpfs» a
RUN --mount=target=/m«,from=other» a
RUN --mount=target=/m«,source=d» a
RUN --mount=target=/m«,readwrite» a
RUN --mount=target=/m«,id=x» a
RUN --mount=target=/m«,env=X» a
RUN --mount=target=/m«,sharing=locked» a
RUN --mount=type=tmpfs,target=/m«,size=1m» a
RUN --mount=type=tmpfs,target=/m«,readonly» a
RUN --mount=type=tmpfs,target=/m«,from=other» a
RUN --mount=type=cache,target=/m«,id=x» a
RUN --mount=type=cache,target=/m«,uid=1» a
RUN --mount=type=cache,target=/m«,gid=1» a
RUN --mount=type=cache,target=/m«,mode=700» a
RUN --mount=type=cache,target=/m«,from=other» a
RUN --mount=type=secret,id=none«,required» a
RUN --mount=type=secret,id=s«,target=/s» a
RUN --mount=type=secret,id=s«,env=S» a
RUN --mount=type=secret,id=s«,uid=1» a
RUN --mount=type=secret,id=s«,gid=1» a
RUN --mount=type=secret,id=s«,mode=444» a
RUN --mount=type=secret,id=s«,readwrite» a
«# syntax=other/frontend»;FROM scratch;USER a
«# check=error=true»;FROM scratch;USER a
«# escape=` + "`" + `»;FROM scratch;USER a\b`

var fileTime = time.Unix(1e9, 987654321)

// fileAndLink returns a tar with an empty file and a symbolic link to it.
func fileAndLink() string {
	var b strings.Builder
	_ = rootfs.WriteTar(&b, func(to rootfs.Sink) error {
		_ = to(&tar.Header{Name: "file", Typeflag: tar.TypeReg, ModTime: fileTime, Format: tar.FormatPAX}, nil)
		return to(&tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "file"}, nil)
	})
	return b.String()
}

// outcome describes the image, the containers and the warnings of a build, or its error.
func (b *fixture) outcome(t *testing.T, text string) string {
	t.Helper()
	if !strings.Contains(text, "FROM scratch") {
		text = "FROM scratch AS other;COPY d/b /a;FROM scratch;" + text
	}
	var seen []any
	b.runs.run = func(s step) error {
		for i, m := range s.HostConfig.Mounts {
			names, _ := os.ReadDir(m.Source)
			seen = append(seen, fmt.Sprint(names))
			s.HostConfig.Mounts[i].Source = filepath.Base(m.Source)
		}
		seen = append(seen, s.HostConfig, s.Secrets, s.SecretEnv)
		return nil
	}
	b.warnings, b.headers, b.noCache = "", nil, true
	b.inputs = []buildspec.Input{{Kind: buildspec.Secret, Name: "s", Data: strings.NewReader("word")}}
	image := b.build(t, "Dockerfile", strings.ReplaceAll(text, ";", "\n"), "a", "1", "d/b", "22", "t.tar", fileAndLink())
	for _, h := range b.headers {
		h.ModTime = time.Time{}
	}
	all, err := json.Marshal([]any{b.warnings, b.headers, seen})
	if err != nil {
		t.Fatal(err)
	}
	return image + string(all)
}

func TestBuild_NoOptionIsSilentlyIgnored(t *testing.T) {
	needs.Slow(t)
	b, option := newFixture(t), regexp.MustCompile("«(.*)»")
	for text := range strings.SplitSeq(optionCases, "\n") {
		plain := option.ReplaceAllString(text, "")
		without := b.outcome(t, plain)
		if !strings.HasPrefix(without, "{") || without != b.outcome(t, plain) {
			t.Errorf("%s fails, or varies by itself: %s", plain, without)
		}
		if b.outcome(t, option.ReplaceAllString(text, "$1")) == without {
			t.Errorf("%s: the option has no effect, and the build does not say so", text)
		}
	}
}

// A new version of the parser may accept further options, and only its source lists them.
func TestBuild_EveryOptionOfTheParserHasACase(t *testing.T) {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/moby/buildkit").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ files, declaration, prefix string }{
		{"instructions/*.go", `req\.flags\.Add\w+\("(.+?)"`, "«--"},
		{"instructions/commands_runmount.go", `(?m)^\t\tcase "(\w+)"`, "«,"},
		{"parser/directives.go", `key\w+ += "(\w+)"`, "«# "},
	} {
		declared := map[string]int{}
		files, _ := filepath.Glob(strings.TrimSpace(string(dir)) + "/frontend/dockerfile/" + tt.files)
		for _, file := range files {
			text, _ := os.ReadFile(file)
			for _, m := range regexp.MustCompile(tt.declaration).FindAllStringSubmatch(string(text), -1) {
				declared[m[1]]++
			}
		}
		if len(declared) == 0 {
			t.Errorf("found no option in %s", tt.files)
		}
		for name, instructions := range declared {
			if strings.Count(optionCases, tt.prefix+name) < instructions {
				t.Errorf("the option %s in %s lacks a case", name, tt.files)
			}
		}
	}
}

func TestCopy_WritesThroughALinkAndKeepsExactTimes(t *testing.T) {
	b := newFixture(t)
	got := b.build(t, "t.tar", fileAndLink(), "a", "1", "Dockerfile", `FROM scratch AS first
ADD t.tar /
FROM first
COPY --from=first / /tree
COPY a /link
COPY --link a /tree/link`)
	if len(b.headers) == 0 {
		t.Fatal(got)
	}
	if b.headers["/file"].Size != 1 || b.headers["/link"].Linkname != "file" || b.headers["/tree/link"].Size != 1 {
		t.Error("want COPY to write through a link, and COPY --link to replace it")
	}
	if at := b.headers["/tree/file"].ModTime; !at.Equal(fileTime) {
		t.Errorf("the file's time is %v", at)
	}
}
