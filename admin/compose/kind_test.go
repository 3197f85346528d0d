package compose

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/needs"
	"skep/store/object"
)

// differentByKind has, in db, what the two kinds read differently. A test appends to web.
const differentByKind = `version: "3.8"
services:
  db:
    image: db:${TAG:-1}
    env_file: db.env
    entrypoint: ""
    command: run && more
    hostname: base
    environment: {DAY: 2024-05-01, BIG: 12345678.0, BRACES: "{{.Image}}", SHELL: "", NONE: }
    extra_hosts: {a: 10.0.0.1, a-b: 10.0.0.2}
    volumes: ["./data:/data:cached", /anonymous]
    secrets: [{source: key, mode: "440"}]
  web:
    image: web
    `

// optionsFor returns the options of a deploy with -c, of a stack that has a kind and runs the service db.
func optionsFor(kind object.StackKind, texts ...string) Options {
	files := map[string]string{
		"/p/.env": "TAG=2", "/p/db.env": `PASSWORD="tulip"`,
		"/p/more.yml": "services: {more: {image: 'more:${TAG:-1}', env_file: db.env, environment: [A=1]}}",
	}
	o := Options{
		Dir: "/p", Stack: "s", Variables: map[string]string{"SHELL": "sh"},
		Swarm: &api.StackSwarm{Decided: object.Decisions{ReadAs: kind}, Services: map[string]swarm.ServiceSpec{"s_db": {}}},
		ReadFile: func(name string, _ bool) ([]byte, error) {
			if data, ok := files[name]; ok {
				return []byte(data), nil
			}
			return nil, fs.ErrNotExist
		},
	}
	for _, text := range texts {
		o.Files = append(o.Files, Source{Name: "c.yml", Text: []byte(text)})
	}
	return o
}

func mustLoad(t *testing.T, o Options) Project {
	t.Helper()
	p, err := Load(o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestRule1_ANewKeyIsAppliedAndTheTextIsReadAsBefore(t *testing.T) {
	needs.Slow(t)
	before := mustLoad(t, optionsFor(object.SwarmStackFile, differentByKind))
	for _, tt := range []struct{ added, override, want, not string }{
		{added: "mem_limit: 1k", want: `memory: "1024"`},
		{added: "depends_on: {db: {condition: service_healthy}}", want: "skep.after: db"},
		{added: "environment: {ON: true}", want: `"ON": "true"`},
		{added: "env_file: [{path: gone, required: false}, {path: db.env}]", want: `PASSWORD: '"tulip"' image: web`},
		{added: "ports: [{target: 1, published: '2', host_ip: 10.0.0.1}]", want: "skep.publish-address: 10.0.0.1:2"},
		{added: "volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1k}}]", want: "size: 1024"},
		{added: "extra_hosts: {c: [10.0.0.3, 10.0.0.4]}", want: "c:10.0.0.4"},
		{added: "profiles: [debug]", not: "web"},
		{added: "extends: db", want: "hostname: base image: web"},
		{added: "extends: {file: more.yml, service: more}\n    environment: [A=1]", want: `A: "1" PASSWORD: '"tulip"' image: web`},
		{added: "\ninclude: [more.yml]", want: `PASSWORD: '"tulip"' image: more:1`},
		{added: "\n  new: {build: .}", want: "image: s-new"},
		{added: "configs: [c]\nconfigs: {c: {environment: SHELL}}", want: "file: inline:configs-c"},
		{added: "dns: [1.1.1.1]", override: "services: {web: {dns: !override [9.9.9.9]}}", want: "9.9.9.9", not: "1.1.1.1"},
	} {
		t.Run(tt.added, func(t *testing.T) {
			o := optionsFor(object.SwarmStackFile, differentByKind+tt.added)
			if tt.override != "" {
				o.Files = append(o.Files, Source{Text: []byte(tt.override)})
			}
			p := mustLoad(t, o)
			if diff := cmp.Diff(before.Config.Services[0], p.Config.Services[0]); diff != "" || p.Specification || p.KindNote != "" {
				t.Errorf("%s db has changed: %s", p.KindNote, diff)
			}
			printed, _ := Print(p.Config)
			got := strings.Join(strings.Fields(string(printed)), " ")
			if !strings.Contains(got, tt.want) || tt.not != "" && strings.Contains(got, tt.not) {
				t.Errorf("got %s\nwant %q, and not %q", got, tt.want, tt.not)
			}
			if mustLoad(t, optionsFor("", string(printed))).Specification {
				t.Error("the server would read the translated file as a project")
			}
		})
	}
}

func TestRule1_AnErrorNeverChangesTheKind(t *testing.T) {
	for added, want := range map[string]string{
		"user: ${TAG:?only .env has it}": "c.yml:15: services.web.user",
		"\n  new: {image: 'new:$TAG'}":   "c.yml:16: services.new.image",
		"imgae: web":                     "c.yml:15: services.web.imgae: unknown key",
		"pre_start: [command: x]":        "c.yml:15: services.web.pre_start: cannot deploy this setting",
	} {
		if _, err := Load(optionsFor(object.SwarmStackFile, differentByKind+added)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", added, err, want)
		}
	}
}

func TestRule1_TheKindIsDecidedOnceAndChangesOnlyOnRequest(t *testing.T) {
	const file, project, becomes = object.SwarmStackFile, object.ComposeProject, "becomes a Compose project"
	for name, tt := range map[string]struct {
		was, want   object.StackKind
		added, note string
		flag        func(*Options)
	}{
		"new, and Docker accepts it": {want: file, note: "is a Swarm stack file"},
		"new, with a key of Compose": {added: "mem_limit: 1k", want: project, note: "is a Compose project"},
		"a project loses that key":   {was: project, want: project},
		"name":                       {was: file, added: "\nname: s", want: project, note: becomes},
		"no -c":                      {was: file, flag: func(o *Options) { o.Specification = true }, want: project, note: becomes},
		"--env-file":                 {was: file, flag: func(o *Options) { o.EnvFiles = []string{"/p/.env"} }, want: project, note: becomes},
		"--profile":                  {was: file, flag: func(o *Options) { o.Profiles = []string{"a"} }, want: project, note: becomes},
	} {
		o := optionsFor(tt.was, differentByKind+tt.added)
		if tt.flag != nil {
			tt.flag(&o)
		}
		p := mustLoad(t, o)
		if p.Decided().ReadAs != tt.want || !strings.Contains(p.KindNote, tt.note) || tt.note == "" && p.KindNote != "" {
			t.Errorf("%s: got %s and %q", name, p.Decided().ReadAs, p.KindNote)
		}
	}
}

func TestRule2_IsolationIsNeverDropped(t *testing.T) {
	for name, tt := range map[string]struct {
		kind              object.StackKind
		service, lastFile string
		onlyWarns         bool
	}{
		"a first deploy":     {service: "new"},
		"a project":          {kind: object.ComposeProject, service: "db"},
		"a new service":      {kind: object.SwarmStackFile, service: "new"},
		"a new key":          {kind: object.SwarmStackFile, service: "db", lastFile: "services: {db: {image: a}}"},
		"dropped before":     {kind: object.SwarmStackFile, service: "db", lastFile: "services: {db: {network_mode: none}}", onlyWarns: true},
		"deployed by Docker": {kind: object.SwarmStackFile, service: "db", onlyWarns: true},
	} {
		for _, mode := range []string{"none", "'service:vpn'", "'container:vpn'", "none, networks: [default]"} {
			o := optionsFor(tt.kind, "services: {"+tt.service+": {image: a, network_mode: "+mode+"}}")
			o.Swarm.LastFile = func() string { return tt.lastFile }
			p, err := Load(o)
			always, _ := p.Warnings.Split()
			if (err == nil) != tt.onlyWarns || !strings.Contains(fmt.Sprint(err, always), "network_mode") {
				t.Errorf("%s, %s: got %v and %q", name, mode, err, always)
			}
		}
	}
}

func TestLoad_TellsTheServerWhatNoSpecShows(t *testing.T) {
	const text = `services:
  a.b: {image: a, pull_policy: missing}
  c: {image: a, pull_policy: if_not_present, depends_on: [a.b]}
  d: {image: a, pull_policy: never, depends_on: [c], deploy: {labels: [skep.after=c]}}
  e: {image: a, pull_policy: always}
  f.g: {image: a, profiles: [tools]}`
	for _, kind := range []object.StackKind{object.SwarmStackFile, object.ComposeProject} {
		p := mustLoad(t, optionsFor(kind, text))
		const want = "keep [s_a-b s_c s_d], pull [s_e], inactive [s_f-g], depends_on map[s_c:[a-b] s_d:[]]"
		if got := fmt.Sprintf("keep %v, pull %v, inactive %v, depends_on %v", p.KeepImages, p.PullImages, p.Inactive, p.Decided().DependsOn); got != want {
			t.Errorf("%s: got %s", kind, got)
		}
	}
}

func TestRule1_NoVariableIsEmptyBecauseDotEnvWasNotRead(t *testing.T) {
	for environment, isRefused := range map[string]bool{
		`{A: "${TAG}"}`: true, `{A: "${TAG:-}"}`: true, `[TAG]`: true,
		`{A: "${TAG:-1}"}`: false, `{A: "${OTHER}"}`: false,
	} {
		for _, kind := range []object.StackKind{"", object.SwarmStackFile} {
			o := optionsFor(kind, "services: {db: {image: a, environment: "+environment+"}}")
			if _, err := Load(o); strings.Contains(fmt.Sprint(err), ".env sets TAG") != isRefused {
				t.Errorf("%s as %q: got %v", environment, kind, err)
			}
			o.Variables["TAG"] = "" // the user means it
			mustLoad(t, o)
		}
	}
}
