package compose

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/cli/cli/compose/loader"

	"skep/admin/stack"
	"skep/store/costtest"
	"skep/store/needs"
)

// times repeats a text, in which # stands for the number of the repetition.
func times(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return b.String()
}

const web = "services:\n  web:\n    image: web\n"

func TestParse_GivesWhatTheLoadersParserGives(t *testing.T) {
	for _, text := range []string{
		`{a: [1, 0x10, 1.5, "1", yes, true, ~, "", 2001-01-01, 80:80, !!str 1, !!binary aGk=], b: [], c: {}, d: }`,
		"a: &a {x: 1, y: 1}\nb: &b {<<: *a, y: 2, z: 2}\nc: {z: 3, <<: [*b, {x: 4, w: 4}]}\nd: [*a, &s text, *s]\n\"<<\": 1",
		"\ufeffa: |\r\n  one\r\n  two\r\n---\r\nb: 1",
		"", "- a", "a: 1\na: 2", "a: &a [*a]", "a: {<<: 1}", "a: *b", "a: [",
	} {
		want, refused := loader.ParseYAML([]byte(text))
		got, err := new(budget).parse(text)
		if (err == nil) != (refused == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q:\n got %#v, %v\nwant %#v, %v", text, got, err, want, refused)
		}
	}
}

func TestRead_RefusesBeforeItSpendsMemory(t *testing.T) {
	needs.NoRace(t, "the detector changes what is allocated")
	large, doubling := strings.Repeat("x", 100<<10), "x-0: &0 [a, a]\n"
	for i := range 30 {
		doubling += fmt.Sprintf("x-%d: &%[1]d [*%d, *%[2]d]\n", i+1, i)
	}
	for _, tt := range []struct{ name, compose, want string }{
		{"deep", web + "x-a: " + strings.Repeat("[", 9000) + strings.Repeat("]", 9000), "line 4: it is nested deeper than 64"},
		{"wide", web + "x-a: [" + strings.Repeat("a,", 1_000_000) + "]", "more than 200000 values"},
		{"aliases", web + doubling, "more than 200000 values"},
		{"long key", web + "x-a:\n  ? " + large + "\n  : [" + strings.Repeat("a,", 1000) + "]", "more than 16777216 bytes"},
		{"variables", web + "x-a: " + strings.Repeat("$LARGE", 2000), "more than 16777216 bytes"},
		{"files", web + "configs:\n" + times(200, "  c#: {file: large}\n"), "more than 16777216 bytes"},
		{"ports", web + `    ports: ["1-65535:1-65535"]`, "more than 20000 ports"},
	} {
		var err error
		req := stack.Request{Compose: tt.compose, Variables: map[string]string{"LARGE": large}, Files: map[string][]byte{"large": []byte(large)}}
		_, spent := costtest.Of(func() { _, err = Read(t.Context(), "s", req) })
		if err == nil || !strings.Contains(err.Error(), tt.want) || spent > 160<<20 || tt.name == "deep" && spent > 20<<20 {
			t.Errorf("%s: got %.200v after %d bytes, want %q", tt.name, err, spent, tt.want)
		}
	}
}

func BenchmarkRead(b *testing.B) {
	for _, kind := range growing() {
		for _, n := range []int{1000, 10_000} {
			req := stack.Request{Compose: kind.head + times(n, kind.entry)}
			b.Run(fmt.Sprint(kind.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					if _, err := Read(b.Context(), "s", req); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// growing returns files that have many entries of one kind.
func growing() []struct{ name, head, entry string } {
	return []struct{ name, head, entry string }{
		{"mapping", web + "    environment:\n", "      A#: ${B#}\n"},
		{"list", web + "    environment:\n", "      - A#=b\n"},
		{"services", "services:\n", "  s#: {image: web}\n"},
	}
}

func TestRead_CostsInProportion(t *testing.T) {
	for _, kind := range growing() {
		costtest.Linear(t, 50, func(n int) func() {
			req := stack.Request{Compose: kind.head + times(n, kind.entry)}
			return func() {
				if _, err := Read(t.Context(), "s", req); err != nil {
					t.Errorf("%s: %v", kind.name, err)
				}
			}
		})
	}
}

func TestRead_WarnsOfAnAddressInAPort(t *testing.T) {
	for port, want := range map[string]string{
		"127.0.0.1:5432:80": "127.0.0.1", "${HOST}:53-54:53-54/udp": "10.0.0.1", "[::1]:5432:80": "::1", "127.0.0.1::80": "127.0.0.1",
		"5432:80": "", "80": "", "0.0.0.0:5432:80": "",
	} {
		got, err := Read(t.Context(), "s", stack.Request{Compose: web + `    ports: ["` + port + `"]`, Variables: map[string]string{"HOST": "10.0.0.1"}})
		warned := strings.Contains(strings.Join(got.Warnings, " "), "open on all addresses of every node, because a service cannot listen on "+want)
		if err != nil || warned != (want != "") {
			t.Errorf("%s: got %q, %v", port, got.Warnings, err)
		}
	}
}
