package compose

import (
	"io/fs"
	"strings"
	"testing"
)

func TestBuilds_FollowTheImagesThatTheyUse(t *testing.T) {
	const z = "  z: {build: z, image: 'zed:latest'}\n"
	for _, tt := range []struct{ services, want string }{
		{"  a: {build: a}\n" + z, "s-a zed:latest"},
		{"  a: {build: a, depends_on: [m]}\n  m: {image: m, depends_on: [z]}\n" + z, "zed:latest s-a"},
		{"  a: {build: {context: a, additional_contexts: {c: 'service:z'}}}\n" + z, "zed:latest s-a c=docker-image://zed:latest"},
		{"  a: {build: {context: a, additional_contexts: {c: 'docker-image://zed'}}}\n" + z, "zed:latest s-a c=docker-image://zed"},
		{"  a: {build: a, depends_on: [b]}\n  b: {build: {context: b, additional_contexts: [c=service:a]}}\n", "s-a s-b c=docker-image://s-a"},
		{"  a: {build: {context: a, additional_contexts: [c=service:no]}}\n", "the stack has no service no"},
		{"  a: {build: {additional_contexts: [c=service:b]}}\n  b: {build: {additional_contexts: [c=service:a]}}\n", "would be built from each other"},
	} {
		p, err := Load(Options{
			Files: []Source{{Text: []byte("services:\n" + tt.services)}}, Dir: "/p", Stack: "s", Specification: true, Variables: map[string]string{},
			ReadFile: func(string, bool) ([]byte, error) { return nil, fs.ErrNotExist },
		})
		var got []string
		for _, b := range p.Builds {
			got = append(got, b.Image)
			for _, arg := range b.Args {
				if context, ok := strings.CutPrefix(arg, contextFlag); ok {
					got = append(got, context)
				}
			}
		}
		if refused := err != nil && strings.Contains(err.Error(), tt.want); !refused && (err != nil || strings.Join(got, " ") != tt.want) {
			t.Errorf("%s got %q, %v\nwant %s", tt.services, got, err, tt.want)
		}
	}
}
