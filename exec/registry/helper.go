package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
)

// helperTimeout is how long a credential helper may take.
const helperTimeout = 30 * time.Second

// FindHelper returns the path of a credential helper's program.
func FindHelper(name string) (string, error) { return exec.LookPath("docker-credential-" + name) }

// askHelper gets the login for a registry from one of Docker's credential helpers.
func askHelper(ctx context.Context, name, host string) (*authn.AuthConfig, error) {
	out, err := runHelper(ctx, name, host)
	if bytes.Contains(out, []byte("credentials not found")) {
		return &authn.AuthConfig{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("get login for %s from docker-credential-%s: %w", host, name, err)
	}
	var login struct{ Username, Secret string }
	if json.Unmarshal(out, &login) != nil { // the output may have the secret, so it is not shown
		return nil, fmt.Errorf("get login for %s: docker-credential-%s printed no JSON with Username and Secret", host, name)
	}
	if login.Username == "<token>" {
		return &authn.AuthConfig{IdentityToken: login.Secret}, nil
	}
	return &authn.AuthConfig{Username: login.Username, Password: login.Secret}, nil
}

func runHelper(ctx context.Context, name, host string) ([]byte, error) {
	program, err := FindHelper(name)
	if err != nil {
		return nil, err
	}
	if host == "docker.io" {
		host = "https://index.docker.io/v1/" // under which docker login stores it
	}
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	var out, complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, program, "get")
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = strings.NewReader(host), &out, &complaint, time.Second
	// A node that is process 1 reaps all children, and so may miss the exit status.
	if err = cmd.Run(); err == nil || errors.Is(err, syscall.ECHILD) || errors.Is(err, exec.ErrWaitDelay) {
		return out.Bytes(), nil
	}
	if !bytes.Contains(out.Bytes(), []byte("Secret")) { // helpers print their errors to standard output
		complaint.Write(out.Bytes())
	}
	return out.Bytes(), fmt.Errorf("%w: %s", err, oneLine(complaint.String()))
}
