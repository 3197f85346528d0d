package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/compose"
	"skep/store/plaintext"
)

// fileOf returns what the swarm is to keep of a project's files. With an error it has only the names of
// the variables. The value of one that a build or a secret gets stays on this computer.
func fileOf(o compose.Options, p compose.Project) (file api.StackFile, unfit error) {
	text := plaintext.Normalize(o.Files[0].Text)
	if unfit = unfitToKeep(o.Files); unfit == nil && len(o.Files) > 1 {
		text, unfit = compose.Merged(o)
	}
	set, _ := compose.Variables(o) // a .env that cannot be read has set none
	names := slices.Collect(maps.Keys(p.Used))
	for _, source := range o.Files {
		names = append(names, namedVariables(string(plaintext.Normalize(source.Text)), set)...)
	}
	if len(o.Profiles) > 0 || set[ofProfiles] != "" {
		names = append(names, ofProfiles)
	}
	file.Variables = map[string]string{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if v, isUsed := p.Used[name]; isUsed && !v.Private && unfit == nil {
			file.Variables[name] = v.Value
		} else {
			file.Missing = append(file.Missing, name)
		}
	}
	if unfit == nil {
		file.Compose = string(text)
	}
	return file, unfit
}

const ofProfiles = "COMPOSE_PROFILES"

// variableUse matches an escaped dollar, $NAME, or a name that stands alone and so takes its value
// from the environment.
var variableUse = regexp.MustCompile(`(?m)\$\$|\$\{?(\w+)|\b(\w+)["']?:?[ \t]*(?:$|[,\]}#])`)

// namedVariables returns the names of the set variables that a file has.
func namedVariables(text string, set map[string]string) (names []string) {
	for _, use := range variableUse.FindAllStringSubmatch(text, -1) {
		if name := use[1] + use[2]; set[name] != "" {
			names = append(names, name)
		}
	}
	return names
}

// unfitToKeep says why some files are not for viewers to read. A pipe may have decrypted values.
func unfitToKeep(files []compose.Source) error {
	for _, source := range files {
		name := source.Name
		info, err := os.Stat(name)
		isPipe := err != nil || !info.Mode().IsRegular() || strings.HasPrefix(name, "/dev/fd/") || name == "/dev/stdin"
		if isPipe && name != stdinName {
			return fmt.Errorf("%s is not a regular file", name)
		}
	}
	return nil
}

// keep sends the file of a stack that has no release, and returns why it is not kept. It returns nil
// for Docker and for older nodes, which are not expected to keep files.
func keep(ctx context.Context, docker command.Cli, name string, file api.StackFile, unfit error) error {
	var reply api.StackFile
	var err error
	if unfit != nil {
		// The file must not be sent. The request finds out whether the server keeps files at all.
		err = apiclient.Get(ctx, docker.Client(), route(name, "file"), &reply)
	} else {
		err = apiclient.Post(ctx, docker.Client(), route(name, "file"), file, &reply)
	}
	switch {
	case errors.Is(err, apiclient.ErrNoRoute):
		return nil
	case err != nil:
		return err
	case reply.NotKept != "":
		return errors.New(reply.NotKept)
	}
	return unfit
}
