package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/cli/sshconn"
	"skep/pki/identity"
	"skep/store/pace"
)

const (
	// reachTimeout limits the wait for a manager that may be switched off. One that is starting needs up to five seconds.
	reachTimeout = 10 * time.Second
	// unlockTimeout limits all requests to one manager.
	unlockTimeout = time.Minute
)

var errOtherKey = errors.New("invalid key, but this manager is already unlocked. Keep your key until the swarm has a leader: then 'skep swarm unlock-key' prints the current one")

// unlockResult is what happened at one address.
type unlockResult struct {
	host    string
	outcome string
	// info is the manager's view of the swarm. It is empty unless the manager is known to be unlocked.
	info swarm.Info
	err  error
}

// unlockAll unlocks the managers of the context. The context may not know them all, so it continues with those that the
// unlocked ones name.
func unlockAll(ctx context.Context, docker command.Cli) error {
	key, err := readUnlockKey(docker)
	if err != nil {
		return err
	}
	known, err := connect.OpenSwarm(docker, docker.CurrentContext(), nil)
	if err != nil {
		return err
	}
	var results []unlockResult
	isTried := func(host string) bool {
		return slices.ContainsFunc(results, func(r unlockResult) bool { return r.host == host })
	}
	for hosts := known.Managers(docker.DockerEndpoint().Host); len(hosts) > 0; {
		results = append(results, unlockEach(ctx, docker, known, hosts, key)...)
		hosts = slices.DeleteFunc(connect.AddressesOf(remainingManagers(results), docker.DockerEndpoint().Host), isTried)
	}
	if len(remainingManagers(results)) > 0 {
		awaitCurrentViews(ctx, known, results)
	}
	return unlockVerdict(results)
}

// awaitCurrentViews updates the results of managers that get a leader soon. While a manager replays its Raft log, it
// also names managers that were removed long ago.
func awaitCurrentViews(ctx context.Context, known *connect.Swarm, results []unlockResult) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	for i, r := range results {
		if r.info.NodeID == "" || r.info.ControlAvailable {
			continue
		}
		c, err := known.Manager(r.host)
		if err != nil {
			continue
		}
		for !results[i].info.ControlAvailable && pace.Pause(ctx, 100*time.Millisecond) == nil {
			if now, err := c.Info(ctx, client.InfoOptions{}); err == nil && now.Info.Swarm.ControlAvailable {
				results[i].info = now.Info.Swarm
			}
		}
		_ = c.Close()
	}
}

func readUnlockKey(docker command.Cli) (key string, err error) {
	if docker.In().IsTerminal() {
		key, err = apiclient.PromptSecret(docker, "Enter unlock key: ")
	} else {
		var file []byte
		file, err = io.ReadAll(io.LimitReader(docker.In(), api.MaxKeyFile))
		key = api.UnlockKeyIn(file)
	}
	if err != nil {
		return "", fmt.Errorf("read the unlock key: %w", err)
	}
	if _, err := identity.ParseUnlockKey(key); err != nil {
		return "", fmt.Errorf("%w: expected the whole key that 'skep swarm unlock-key' printed, starting with SWMKEY-1-", err)
	}
	return key, nil
}

// unlockEach works on all hosts at once, so that one that is down delays no other, and prints a line for each.
func unlockEach(ctx context.Context, docker command.Cli, known *connect.Swarm, hosts []string, key string) []unlockResult {
	results := make([]unlockResult, len(hosts))
	var running sync.WaitGroup
	var terminal sync.Mutex
	for i, host := range hosts {
		running.Go(func() { results[i] = unlockAt(ctx, known, &terminal, host, key) })
	}
	running.Wait()
	for _, r := range results {
		if r.err != nil {
			r.outcome = "failed: " + sshconn.Reword(r.err).Error()
		}
		_, _ = fmt.Fprintln(docker.Out(), apiclient.Printable(r.host+": "+r.outcome))
	}
	return results
}

// logIn opens the ssh connection of a client. Logins take turns, because each may prompt on the terminal.
func logIn(ctx context.Context, c client.APIClient, terminal *sync.Mutex) error {
	terminal.Lock()
	defer terminal.Unlock()
	ctx, cancel := context.WithTimeout(ctx, connect.LoginTimeout)
	defer cancel()
	return apiclient.Get(ctx, c, "/info", new(any))
}

func unlockAt(ctx context.Context, known *connect.Swarm, terminal *sync.Mutex, host, key string) unlockResult {
	c, err := known.Manager(host)
	if err != nil {
		return unlockResult{host: host, err: err}
	}
	defer func() { _ = c.Close() }()
	if connect.IsSSH(host) {
		if err = logIn(ctx, c, terminal); err != nil {
			return unlockResult{host: host, err: err}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, unlockTimeout)
	defer cancel()
	outcome, err := sendUnlockKey(ctx, c, known.ID(), key)
	if err != nil && !errors.Is(err, errOtherKey) {
		return unlockResult{host: host, err: err}
	}
	after, infoErr := c.Info(ctx, client.InfoOptions{})
	return unlockResult{host: host, outcome: outcome, info: after.Info.Swarm, err: cmp.Or(err, infoErr)}
}

func sendUnlockKey(ctx context.Context, c client.APIClient, swarmID, key string) (outcome string, err error) {
	reach, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var before struct{ Swarm swarm.Info }
	if err := apiclient.Get(reach, c, "/info", &before); err != nil {
		return "", err
	}
	if before.Swarm.LocalNodeState == swarm.LocalNodeStateInactive {
		return "", errors.New("the node is not part of a swarm")
	}
	if cluster := before.Swarm.Cluster; cluster != nil && swarmID != "" && cluster.ID != swarmID {
		return "", errors.New("the address now serves another swarm, so the key was not sent")
	}
	var reply api.SwarmUnlocked
	err = apiclient.Post(ctx, c, "/skep/swarm/unlock", swarm.UnlockRequest{UnlockKey: key}, &reply)
	// Releases up to 1.1.0 do not have that route. They respond with 503 while they are locked, and with 404 afterwards.
	mayBeOlder := errors.Is(err, apiclient.ErrNoRoute) || apiclient.HasStatus(err, http.StatusServiceUnavailable)
	wasLocked := before.Swarm.LocalNodeState == swarm.LocalNodeStateLocked
	isWrongKey := apiclient.HasStatus(err, http.StatusUnauthorized)
	switch {
	case isWrongKey && !wasLocked:
		return "", errOtherKey
	case isWrongKey:
		return "", err
	case mayBeOlder && wasLocked:
		_, err = c.SwarmUnlock(ctx, client.SwarmUnlockOptions{Key: key})
		return "unlocked", err
	case mayBeOlder:
		return "already unlocked (its version of Skep cannot check the key)", nil
	case reply.WasLocked:
		return "unlocked", err
	}
	return "already unlocked", err
}

// remainingManagers returns the managers that an unlocked one has named, and that are not known to be unlocked.
func remainingManagers(results []unlockResult) (remaining []swarm.Peer) {
	seen := map[string]bool{}
	for _, r := range results {
		seen[r.info.NodeID] = true
	}
	for _, r := range results {
		for _, peer := range r.info.RemoteManagers {
			if !seen[peer.NodeID] {
				seen[peer.NodeID] = true
				remaining = append(remaining, peer)
			}
		}
	}
	return remaining
}

// unlockVerdict counts managers and not addresses: a context may also have the address of a removed manager, or a
// private address next to the public one.
func unlockVerdict(results []unlockResult) error {
	if !slices.ContainsFunc(results, func(r unlockResult) bool { return r.err == nil }) {
		return errors.New("no manager was unlocked")
	}
	var addresses []string
	for _, peer := range remainingManagers(results) {
		addresses = append(addresses, apiclient.Printable(peer.Addr))
	}
	if len(addresses) > 0 {
		return fmt.Errorf("these managers may still be locked: %s. Try again with a context that reaches them and the key that they need, or run 'skep swarm unlock' on each", strings.Join(addresses, ", "))
	}
	return nil
}
