package compose

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"testing"

	"skep/store/needs"
)

// A deployment hands the printed file to docker's loader, so what that loses no task gets.
func TestPrint_KeepsEveryText(t *testing.T) {
	needs.Slow(t)
	texts := []string{
		"\n  a\n  b\n", "\na", "\n", "\n\n", "\ta\nb", "\n\ta\n", " a\nb", "a\n\n", "a \nb", "a\r\nb", "a\n\tb\n", "\u2028a\nb", "a\u0085b\n",
		"a: b, [c]", "a:b", "yes", "1:30", "010", "null", "", "2024-05-01", "# a", "<<", "it's",
	}
	load := func(text []byte) (Options, Project) {
		o := Options{
			Files: []Source{{Text: text}}, Dir: "/p", Stack: "s", Specification: true, Variables: map[string]string{},
			ReadFile: func(string, bool) ([]byte, error) { return nil, fs.ErrNotExist },
		}
		p, err := Load(o)
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		return o, p
	}
	for _, want := range texts {
		quoted, _ := json.Marshal(want)
		if want == "a\u0085b\n" {
			quoted = []byte(`"a\Nb\n"`) // YAML takes the character itself for the end of a line
		}
		o, p := load(fmt.Appendf(nil, "services: {a: {image: a, command: [sh, %s], environment: {A: %[1]s}}}", quoted))
		printed, err := Print(p.Config)
		merged, unmerged := Merged(o)
		if err != nil || unmerged != nil {
			t.Errorf("%q: %v, %v", want, err, unmerged)
			continue
		}
		for _, text := range [][]byte{printed, merged} {
			_, again := load(text)
			if s := again.Config.Services[0]; s.Command[1] != want || *s.Environment["A"] != want {
				t.Errorf("%q arrives as the argument %q and the variable %q", want, s.Command[1], *s.Environment["A"])
			}
		}
	}
}
