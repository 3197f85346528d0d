package logconfig

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"regexp"
	"strings"
	"text/template"
	"time"
	"unicode"

	"github.com/moby/moby/api/types/container"
)

// HasDetails reports whether options ask for attributes or a tag.
func HasDetails(options map[string]string) bool {
	return options["labels"]+options["labels-regex"]+options["env"]+options["env-regex"]+options["tag"] != ""
}

// Attributes returns the labels and variables of a container that its log options choose.
func Attributes(c *container.InspectResponse) map[string]string {
	options, env := c.HostConfig.LogConfig.Config, map[string]string{}
	for _, e := range c.Config.Env {
		if name, value, ok := strings.Cut(e, "="); ok {
			env[name] = value
		}
	}
	all := selectPairs(c.Config.Labels, options["labels"], options["labels-regex"])
	maps.Copy(all, selectPairs(env, options["env"], options["env-regex"]))
	return all
}

// selectPairs returns the pairs whose name is in a comma-separated list or
// matches a regular expression.
func selectPairs(all map[string]string, names, expression string) map[string]string {
	some := map[string]string{}
	for name := range strings.SplitSeq(names, ",") {
		if value, ok := all[name]; ok {
			some[name] = value
		}
	}
	if expression == "" {
		return some
	}
	if re, err := regexp.Compile(expression); err == nil {
		for name, value := range all {
			if re.MatchString(name) {
				some[name] = value
			}
		}
	}
	return some
}

// tagData is what a tag's template can use, as in Docker.
type tagData struct {
	ID, FullID, Name, ImageID, ImageFullID, ImageName, Command, Hostname, DaemonName, LogPath string

	ContainerID, ContainerName, ContainerEntrypoint, ContainerImageID, ContainerImageName string

	ContainerArgs, ContainerEnv []string
	ContainerLabels, Config     map[string]string
	ContainerCreated            time.Time
}

// Tag expands the option "tag" of a container on the node with the name host.
func Tag(c *container.InspectResponse, host string) string {
	text := c.HostConfig.LogConfig.Config["tag"]
	t, err := parseTag(text)
	if err != nil {
		return text // created before tags were checked
	}
	_, image, _ := strings.Cut(c.Image, ":")
	created, _ := time.Parse(time.RFC3339Nano, c.Created)
	var b strings.Builder
	err = t.Execute(&b, tagData{
		ID: c.ID[:min(12, len(c.ID))], FullID: c.ID, Name: strings.TrimPrefix(c.Name, "/"),
		ImageID: image[:min(12, len(image))], ImageFullID: c.Image, ImageName: c.Config.Image,
		Command: strings.Join(append([]string{c.Path}, c.Args...), " "), Hostname: host, DaemonName: "docker", LogPath: c.LogPath,
		ContainerID: c.ID, ContainerName: c.Name, ContainerEntrypoint: c.Path, ContainerImageID: c.Image, ContainerImageName: c.Config.Image,
		ContainerArgs: c.Args, ContainerEnv: c.Config.Env, ContainerLabels: c.Config.Labels, Config: c.HostConfig.LogConfig.Config,
		ContainerCreated: created,
	})
	if err != nil {
		return text
	}
	return b.String()
}

// maxPad limits the padding of a tag.
const maxPad = 100

// repeats finds templates that could run for ever. A tag has nothing to repeat.
var repeats = regexp.MustCompile(`\{\{-?\s*(range|template|define|block)\b`)

func parseTag(text string) (*template.Template, error) {
	if repeats.MatchString(text) {
		return nil, errors.New("a tag template cannot use range, template, define or block")
	}
	return template.New("tag").Funcs(template.FuncMap{
		"join": strings.Join, "split": strings.Split, "lower": strings.ToLower, "upper": strings.ToUpper,
		"title": title,
		"json": func(v any) (string, error) {
			b, err := json.Marshal(v)
			return string(b), err
		},
		"pad": func(s string, before, after int) string {
			if s == "" {
				return s
			}
			return strings.Repeat(" ", min(before, maxPad)) + s + strings.Repeat(" ", min(after, maxPad))
		},
		"truncate": func(s string, length int) string { return s[:max(0, min(length, len(s)))] },
	}).Parse(text)
}

// title makes the first letter of each word a capital.
func title(s string) string {
	before := ' '
	return strings.Map(func(r rune) rune {
		inside := unicode.IsLetter(before) || unicode.IsDigit(before) || before == '_' || before == '\''
		before = r
		if inside {
			return r
		}
		return unicode.ToTitle(r)
	}, s)
}

// checkTag refuses a template that would fail later.
func checkTag(text string) error {
	t, err := parseTag(text)
	if err != nil {
		return err
	}
	// Long lists, so that a template which indexes them does not fail.
	some := make([]string, 100)
	return t.Execute(io.Discard, tagData{ContainerArgs: some, ContainerEnv: some})
}
