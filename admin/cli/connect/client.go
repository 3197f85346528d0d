package connect

import (
	"encoding/csv"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/version"
	"github.com/moby/moby/client"
)

// headersVariable replaces the headers of docker's config.json.
const headersVariable = "DOCKER_CUSTOM_HEADERS"

// At returns a client for another address, such as tcp://10.0.0.2:2376, with the
// certificates of the command line. The caller closes it.
func At(cli command.Cli, host string) (client.APIClient, error) {
	headers, err := headersOf(cli.ConfigFile().HTTPHeaders)
	if err != nil {
		return nil, err
	}
	at := cli.DockerEndpoint()
	at.Host = host
	n, err := newNode(at, headers)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", host, err)
	}
	return n.client, nil
}

// node is a server that a command may talk to.
type node struct {
	endpoint docker.Endpoint
	headers  map[string]string
	client   *client.Client
	// isSkep is set once a reply has shown that the server is not Docker.
	isSkep atomic.Bool
}

// newNode makes a client without connecting.
func newNode(at docker.Endpoint, headers map[string]string) (*node, error) {
	n := &node{endpoint: at, headers: headers}
	options, err := at.ClientOpts()
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(at.Host, "ssh://") {
		dial, err := sshDialer(at.Host)
		if err != nil {
			return nil, err
		}
		options = append(options, client.WithDialContext(dial))
	}
	n.client, err = client.New(append(options,
		client.WithHTTPHeaders(headers), client.WithUserAgent("skep/"+version.Version),
		client.WithHTTPResponseHook(func(r *http.Response) { n.isSkep.Store(strings.HasPrefix(r.Header.Get("Server"), "Skep/")) }),
	)...)
	return n, err
}

// headersOf returns the headers that docker sends with every request, in a new map.
func headersOf(configured map[string]string) (map[string]string, error) {
	headers := map[string]string{}
	text := os.Getenv(headersVariable)
	if text == "" {
		maps.Copy(headers, configured)
		return headers, nil
	}
	pairs, err := csv.NewReader(strings.NewReader(text)).Read()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", headersVariable, err)
	}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, fmt.Errorf("%s: %q; want NAME=VALUE", headersVariable, pair)
		}
		headers[http.CanonicalHeaderKey(name)] = value
	}
	return headers, nil
}
