package compose

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"skep/admin/api"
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

func TestRead_RefusesBeforeItSpendsMemory(t *testing.T) {
	needs.Slow(t)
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
		{"defaults", web + "name: a\nx-a: " + strings.Repeat("${A:-}", 50_000), "more than 16777216 bytes"},
		{"env file", web + "    env_file: doubling\nname: a", "more than 16777216 bytes"},
		{"circle", "include: [circle]", "it forms a cycle: circle -> circle"},
		{"ports", web + `    ports: ["1-65535:1-65535"]`, "more than 20000 ports"},
	} {
		var err error
		req := api.StackRequest{Compose: tt.compose, Variables: map[string]string{"LARGE": large}, Files: map[string][]byte{"large": []byte(large)}}
		req.Files["circle"], req.Files["doubling"] = []byte("include: [circle]"), []byte("A=a\n"+strings.Repeat("A=$A$A\n", 60))
		_, spent := costtest.Of(func() { _, err = ReadObjects(t.Context(), "s", req) })
		if err == nil || !strings.Contains(err.Error(), tt.want) || spent > 160<<20 || tt.name == "deep" && spent > 20<<20 {
			t.Errorf("%s: got %.200v after %d bytes, want %q", tt.name, err, spent, tt.want)
		}
	}
}

func BenchmarkRead(b *testing.B) {
	for _, kind := range growing() {
		for _, n := range []int{1000, 10_000} {
			req := api.StackRequest{Compose: kind.head + times(n, kind.entry)}
			b.Run(fmt.Sprint(kind.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					if _, err := ReadObjects(b.Context(), "s", req); err != nil {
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
	needs.Slow(t)
	for _, kind := range growing() {
		costtest.Linear(t, 50, func(n int) func() {
			req := api.StackRequest{Compose: kind.head + times(n, kind.entry)}
			return func() {
				if _, err := ReadObjects(t.Context(), "s", req); err != nil {
					t.Errorf("%s: %v", kind.name, err)
				}
			}
		})
	}
}

func TestRead_AsksForTheFilesThatItIncludes(t *testing.T) {
	t.Setenv("OF_NODE", "canary")
	req := api.StackRequest{Compose: "include: [db/c.yml]\nservices: {web: {extends: {file: base.yml, service: b}}}", Files: map[string][]byte{}}
	for _, next := range []struct{ name, text string }{
		{"db/c.yml", "services: {db: {image: db, label_file: labels, configs: [c]}}\nconfigs: {c: {content: x$OF_NODE}}"},
		{"base.yml", "services: {b: {image: web, environment: [OF_NODE]}}"},
		{"db/labels", "a=b$OF_NODE"},
	} {
		got, err := ReadObjects(t.Context(), "s", req)
		if has, asked := got.Files[next.name]; err != nil || has || !asked || got.Services != nil {
			t.Fatalf("without %s: %+v, %v", next.name, got, err)
		}
		req.Files[next.name] = []byte(next.text)
	}
	got, err := ReadObjects(t.Context(), "s", req)
	if err != nil || string(got.Configs[0].Data) != "x" || got.Services[0].TaskTemplate.ContainerSpec.Labels["a"] != "b" ||
		!reflect.DeepEqual(got.Services[1].TaskTemplate.ContainerSpec.Env, []string{"OF_NODE"}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Another order would be a change of the service, and restart its tasks.
func TestRead_OrdersTheTargetsOfOneSecret(t *testing.T) {
	targets := "[" + times(9, "{source: a, target: /#}, ") + "]"
	text := web + "    secrets: " + targets + "\n    configs: " + targets + "\nsecrets: {a: {external: true}}\nconfigs: {a: {external: true}}"
	for range 10 {
		got, err := ReadObjects(t.Context(), "s", api.StackRequest{Compose: text})
		if err != nil {
			t.Fatal(err)
		}
		c := got.Services[0].TaskTemplate.ContainerSpec
		for i := 1; i < 9; i++ {
			if c.Secrets[i-1].File.Name > c.Secrets[i].File.Name || c.Configs[i-1].File.Name > c.Configs[i].File.Name {
				t.Fatalf("secret or config %d is out of order: %s, %s", i, c.Secrets[i].File.Name, c.Configs[i].File.Name)
			}
		}
	}
}
