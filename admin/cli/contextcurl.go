package cli

import (
	"fmt"
	"path/filepath"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
)

// curlDefaults ends every configuration. With fail-with-body in place of fail, "curl -o unlock.key" would overwrite a
// saved key with an error message.
const curlDefaults = `header = "Content-Type: application/json"
no-progress-meter
# curl opens the file of -o only after the request, when a rotation has already happened.
create-dirs
# An error leaves the file of -o as it is. To read the error's message, add --no-fail.
fail
`

func contextCurlCommand(cli command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:   "curl [CONTEXT]",
		Short: "Print a context as a configuration for curl -K",
		Long: "Print a context as a configuration for curl -K. The default is the current context.\n\n" +
			"It refers to the context's certificate files, so it contains no secret and stays valid when they are renewed.",
		Args:        dockercli.RequiresMaxArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(_ *cobra.Command, args []string) error {
			name := cli.CurrentContext()
			if len(args) > 0 {
				name = args[0]
			}
			url, options, err := curlConnection(cli.ContextStore(), name)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cli.Out(), "# curl -K FILE %s/skep/swarm\n%s%s", apiclient.Printable(url), options, curlDefaults)
			return err
		},
	}
}

// curlConnection returns a context's base URL, and the options with which curl connects to it.
func curlConnection(contexts store.Store, name string) (url, options string, err error) {
	meta, err := contexts.GetMetadata(name)
	if err != nil {
		return "", "", err
	}
	endpoint, err := docker.EndpointFromContext(meta)
	if err != nil {
		return "", "", err
	}
	scheme, address, _ := strings.Cut(endpoint.Host, "://")
	switch scheme {
	case "unix":
		socket, err := filepath.Abs(address)
		return "http://localhost", curlOption("unix-socket", socket), err
	case "tcp":
		options, err = curlCertificates(contexts, name)
		if endpoint.SkipTLSVerify {
			options += "insecure\n"
		}
		return "https://" + address, options, err
	}
	return "", "", fmt.Errorf("curl cannot connect to %s: use a context with a unix:// or tcp:// host, such as one from 'skep credentials add'", endpoint.Host)
}

func curlCertificates(contexts store.Store, name string) (options string, err error) {
	files, err := contexts.ListTLSFiles(name)
	if err != nil {
		return "", err
	}
	// The default context comes from flags and variables, and has no directory.
	if name == command.DefaultContextName || len(files[docker.DockerEndpoint]) == 0 {
		return "", fmt.Errorf("context %s stores no certificates: create one that does with 'skep credentials' or 'skep context create'", name)
	}
	dir, err := filepath.Abs(contexts.GetStorageInfo(name).TLSPath)
	if err != nil {
		return "", err
	}
	var lines strings.Builder
	for _, file := range files[docker.DockerEndpoint] {
		switch path := filepath.Join(dir, docker.DockerEndpoint, file); file {
		case "ca.pem":
			lines.WriteString(curlOption("cacert", path))
		case "cert.pem": // curl reads this option as FILE:PASSWORD
			lines.WriteString(curlOption("cert", strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(path)))
		case "key.pem":
			lines.WriteString(curlOption("key", path))
		}
	}
	pins, err := connect.UnanchoredPins(contexts, name)
	if len(pins) > 0 {
		lines.WriteString("# Create this file again when the managers change.\n" + curlOption("pinnedpubkey", strings.Join(pins, ";")))
	}
	return lines.String(), err
}

// curlOption returns a line of a configuration. It cannot use %q, because curl knows fewer escapes than Go.
func curlOption(name, value string) string {
	return name + ` = "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(value) + "\"\n"
}
