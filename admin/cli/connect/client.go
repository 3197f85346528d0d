package connect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/csv"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/version"
	"github.com/moby/moby/client"

	"skep/admin/cli/sshconn"
)

// headersVariable replaces the headers of docker's config.json.
const headersVariable = "DOCKER_CUSTOM_HEADERS"

// At returns a client for another address, such as tcp://10.0.0.2:2376, with the
// certificates of the command line. It accepts any machine. The caller closes it.
func At(cli command.Cli, host string) (client.APIClient, error) {
	headers, err := headersOf(cli.ConfigFile().HTTPHeaders)
	if err != nil {
		return nil, err
	}
	at := cli.DockerEndpoint()
	at.Host = host
	n, err := newNode(at, headers, nil)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", host, err)
	}
	return n.client, nil
}

func isTCP(host string) bool { return strings.HasPrefix(host, "tcp://") }

// IsSSH reports whether a host is reached over ssh.
func IsSSH(host string) bool { return strings.HasPrefix(host, "ssh://") }

// node is a server that a command may talk to.
type node struct {
	endpoint docker.Endpoint
	client   *client.Client
	// isSkep is set once a reply has shown that the server is not Docker.
	isSkep atomic.Bool
	// keys is the set of machine keys that the address has presented.
	keys sync.Map
	// recognize calls [Swarm.recognize] for the address once. Only [Swarm.dial] sets it.
	recognize func()
}

// newNode makes a client without connecting. adjustTLS may be nil.
func newNode(at docker.Endpoint, headers map[string]string, adjustTLS func(*tls.Config)) (*node, error) {
	n := &node{endpoint: at}
	options, err := at.ClientOpts()
	if err != nil {
		return nil, err
	}
	if IsSSH(at.Host) {
		target, err := sshconn.Parse(at.Host)
		if err != nil {
			return nil, err
		}
		// All connections share one ssh login.
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return target.Dial(ctx) }
		options = append(options, client.WithDialContext(dial))
	}
	if isTCP(at.Host) && at.TLSData != nil && adjustTLS != nil {
		config := tlsConfigOf(at)
		adjustTLS(config)
		own := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, CheckRedirect: client.CheckRedirect}
		options = append(options, client.WithHTTPClient(own), client.WithHost(at.Host)) // WithHost completes the transport
	}
	n.client, err = client.New(append(options,
		client.WithHTTPHeaders(headers), client.WithUserAgent("skep/"+version.Version),
		client.WithHTTPResponseHook(n.noteServer),
	)...)
	return n, err
}

// tlsConfigOf returns the TLS settings of an endpoint, which docker does not export. ClientOpts has validated the keys.
func tlsConfigOf(at docker.Endpoint) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: at.SkipTLSVerify}
	if at.TLSData.CA != nil {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(at.TLSData.CA)
	}
	if pair, err := tls.X509KeyPair(at.TLSData.Cert, at.TLSData.Key); err == nil {
		config.Certificates = []tls.Certificate{pair}
	}
	return config
}

func (n *node) noteServer(r *http.Response) {
	n.isSkep.Store(strings.HasPrefix(r.Header.Get("Server"), "Skep/"))
}

func (n *node) close() { _ = n.client.Close() }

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
