package stackcmd

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/store/migration"
)

func TestRule5_AMissingFileOfTheLastDeployIsALoss(t *testing.T) {
	const override = "compose.override.yaml"
	db := func(keys string) string {
		return "services: {db: {image: db, volumes: ['data:/d'], " + keys + "}}\nvolumes: {data: {driver: skep}}"
	}
	dotEnv, byVariable := map[string]string{".env": "PW=secret"}, db("environment: {PASSWORD: '${PW}'}")
	for name, tt := range map[string]struct {
		// The last deploy had first and files, and the next has next, or else first, and no other file.
		first, next      string
		files            map[string]string
		shellThen, shell map[string]string
		want             string
	}{
		".env":                {first: byVariable, files: dotEnv, want: ".env, which an earlier deploy read: PW would become empty"},
		"by name":             {first: db("environment: [PW]"), files: dotEnv, want: "PW would become empty"},
		"an empty default":    {first: db("command: 'a ${PW:-}'"), files: dotEnv, want: "PW would become empty"},
		"optional env_file":   {first: db("env_file: [{path: .env, required: false}]"), files: dotEnv, want: "PW would become empty"},
		"a default":           {first: db("command: 'a ${PW:-b}'"), files: dotEnv},
		"from the shell now":  {first: byVariable, files: dotEnv, shell: map[string]string{"PW": "secret"}},
		"emptied in a shell":  {first: byVariable, files: dotEnv, shell: map[string]string{"PW": ""}},
		"from the shell then": {first: byVariable, shellThen: map[string]string{"PW": "secret"}},
		"no longer used":      {first: db("environment: {PW: '${PW}'}"), next: db(""), files: dotEnv},
		"an inactive profile": {first: "services: {db: {image: db}, tool: {image: '${PW}a', profiles: [a]}}", files: dotEnv},
		"an override":         {first: db(""), files: map[string]string{override: "services: {db: {environment: [A=1]}}"}, want: override + ", which an earlier deploy read: A would"},
		"moved into the file": {first: db(""), next: db("environment: [A=2]"), files: map[string]string{override: "services: {db: {environment: [A=1]}}"}},
		"removed from it":     {first: db("environment: [B=1]"), next: db("environment: [A=1]"), files: map[string]string{override: "services: {db: {environment: [A=1]}}"}},
		"backups":             {first: db(""), files: map[string]string{override: "volumes: {data: {driver_opts: {backup: offsite}}}"}, want: "the backups of volume s_data would stop"},
	} {
		dir := t.TempDir()
		load := func(text string, files, shell map[string]string) (compose.Options, compose.Project) {
			o := compose.Options{Stack: "s", Dir: dir, Specification: true, Variables: shell, Files: []compose.Source{{Name: stdinName, Text: []byte(text)}}}
			o.ReadFile = func(path string, _ bool) ([]byte, error) {
				if text, has := files[filepath.Base(path)]; has {
					return []byte(text), nil
				}
				return nil, fs.ErrNotExist
			}
			if files[override] != "" {
				o.Files = append(o.Files, compose.Source{Name: filepath.Join(dir, override), Text: []byte(files[override])})
			}
			p, err := compose.Load(o)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			return o, p
		}
		o, last := load(tt.first, tt.files, tt.shellThen)
		kept, _ := fileOf(o, last) // the names are there even if the text is not
		_, supplied := migration.SplitSupplied(kept.Missing)
		printed, _ := compose.Print(last.Config) // the next step fails, too
		objects, err := compose.ReadObjects(t.Context(), "s", api.StackRequest{Compose: string(printed)})
		if err != nil {
			t.Fatal(err)
		}
		if tt.next == "" {
			tt.next = tt.first
		}
		_, next := load(tt.next, nil, tt.shell)
		g := removedSettingsOf(next, map[string]swarm.ServiceSpec{"s_db": objects.Services[0]})
		got := strings.Join(g.losses(supplied, next.OptionalEnvFiles, func(string) bool { return true }), "; ")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
