package stackcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/streams"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/folders"
	"skep/admin/compose"
	"skep/admin/mounts"
	"skep/exec/buildspec"
	"skep/store/plaintext"
	"skep/store/warning"
)

// buildAll builds the images of a project's services, and returns the warnings of the builds. project.Builds is
// already sorted so that an image comes after those that it uses. Without --build, it only warns of each build.
func (d *deployer) buildAll(ctx context.Context, checkout mounts.Checkout, project compose.Project) (warnings warning.List, _ error) {
	deploy := buildspec.Deploy{ID: rand.Text(), Umask: folders.UmaskOf(checkout)}
	for _, b := range project.Builds {
		if !d.build {
			warnings = append(warnings, warning.Once(warning.ImageNotBuilt, b.Service+" "+b.Image,
				"%s: the service uses the existing image %s; add --build to build it first", b.Place, b.Image))
			continue
		}
		// This build may use an image that we have built before, as in FROM. The deploy of another stack may have moved
		// that tag since, so set it again.
		for name, id := range d.built {
			if _, err := d.docker.Client().ImageTag(ctx, client.ImageTagOptions{Source: id, Target: name}); err != nil {
				warnings = append(warnings, warning.Once(warning.BuildImageUntagged, b.Service+" "+name,
					"%s: the build may not find image %s: %v", b.Place, name, err))
			}
		}
		fmt.Fprintln(d.docker.Out(), "Building image", b.Image)
		deploy.Running = d.fetchRunning(ctx, project.Name+"_"+b.Service, b.Image)
		log := newBuildLog(d.docker.Out())
		id, err := d.buildOne(ctx, b, deploy, project.Inline, log)
		for _, text := range log.end(err != nil) { // the builder's stream has no codes
			warnings = append(warnings, warning.Once(warning.BuildOutput, text, "%s", text))
		}
		if err != nil {
			warn(d.docker, b.Place+": the build has failed, so nothing is deployed")
			return nil, err
		}
		d.built[b.Image] = id
	}
	return warnings, nil
}

// buildOne runs the build command, and returns the ID of the image. inline is [compose.Project.Inline].
func (d *deployer) buildOne(ctx context.Context, b compose.Build, deploy buildspec.Deploy, inline map[string][]byte, log io.Writer) (id string, _ error) {
	if err := checkBuildFiles(b); err != nil {
		return "", err
	}
	scratch, err := os.MkdirTemp("", "skep-build-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	idFile := filepath.Join(scratch, "id")
	args := []string{"--iidfile=" + idFile}
	c := &buildCli{Cli: loggedCli{Cli: d.docker, out: streams.NewOut(log)}, inline: map[string][]byte{}, id: buildspec.DeployID}
	if c.sender, err = apiclient.WithHeader(d.docker.Client(), buildspec.DeployHeader, deploy.String()); err != nil {
		return "", err
	}
	// A build secret with a file is passed by its path. One without a file is passed in memory.
	for _, id := range slices.Sorted(maps.Keys(b.Secrets)) {
		if data, hasNoFile := inline[b.Secrets[id]]; hasNoFile {
			c.inline[id] = data
		} else { // the flag's value is a line of CSV
			args = append(args, "--secret=id="+id+`,"src=`+strings.ReplaceAll(b.Secrets[id], `"`, `""`)+`"`)
		}
	}
	// The build reads a Dockerfile that is written in the Compose file from its standard input.
	d.docker.SetIn(streams.NewIn(io.NopCloser(strings.NewReader(b.Dockerfile))))
	if err = runBuild(ctx, c, append(args, b.Args...)); err != nil {
		return "", err
	}
	text, err := os.ReadFile(idFile)
	return string(text), err
}

// checkBuildFiles refuses a Dockerfile or a .dockerignore that is too large. The command build reads them into memory.
func checkBuildFiles(b compose.Build) error {
	dir := b.Args[len(b.Args)-1]
	dockerfile := filepath.Join(dir, "Dockerfile")
	for _, arg := range b.Args {
		if name, isFile := strings.CutPrefix(arg, "--file="); isFile {
			dockerfile = name
		}
	}
	for _, name := range []string{dockerfile, dockerfile + ".dockerignore", filepath.Join(dir, ".dockerignore")} {
		// The build reports other errors, such as a file that is missing.
		if _, err := plaintext.ReadFile(name, buildspec.MaxDockerfile); errors.Is(err, plaintext.ErrTooLarge) {
			return err
		}
	}
	return nil
}
