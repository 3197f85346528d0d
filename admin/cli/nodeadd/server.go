package nodeadd

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/cli/sshconn"
)

//go:embed survey.sh
var surveyScript string

// server is the part of a machine that is reached over ssh.
type server struct {
	target sshconn.Target
	// shell belongs to root.
	shell *sshconn.Shell
	// user has logged in, with these group IDs.
	user   string
	groups []string
	isRoot bool
	// isDirect is set if ssh needs no jump host.
	isDirect bool
	survey   survey
	// upload is nil if the installed Skep stays.
	upload *payload
}

// survey has the values that survey.sh has printed for each key.
type survey map[string][]string

func parseSurvey(text string) survey {
	s := survey{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		s[key] = append(s[key], value)
	}
	return s
}

func (s survey) get(key string) string    { return strings.Join(s[key], ", ") }
func (s survey) is(key string) bool       { return len(s[key]) > 0 }
func (s survey) hasTool(name string) bool { return slices.Contains(s["tool"], name) }

// logIn surveys a server, and also inspects its node if that is running.
func (m *machine) logIn(ctx context.Context, stored *connect.Swarm) error {
	s := m.server
	local, err := m.openRootShell(ctx)
	if err != nil {
		return err
	}
	text, err := s.shell.Run(ctx, surveyScript, s.target.Socket())
	if err != nil {
		return err
	}
	s.survey = parseSurvey(text)
	m.facts = s.survey.facts()

	var name string
	name, s.isDirect = s.target.Route(ctx)
	outer := addressIn(name)
	if s.isDirect { // a jump host may know other names than this computer
		outer = resolve(ctx, name)
	}
	m.facts.given = givenAddress(outer, local)

	// The docker CLI runs "docker" on the server. If that is Docker's own, only a path in the URL leads it to Skep.
	const socket = "/run/skep.sock"
	known := stored.Hosts()
	needsPath := s.survey.hasTool("docker") && s.target.Socket() == "" && (s.survey.is("default-socket") || !s.survey.is("running"))
	if slices.Contains(known, m.host+socket) || needsPath && !slices.Contains(known, m.host) {
		m.host += socket
		s.target = s.target.WithSocket(socket)
	}
	if !s.survey.is("running") {
		return nil
	}
	return m.attach(ctx, stored)
}

// openRootShell returns the server's own address in the ssh connection.
func (m *machine) openRootShell(ctx context.Context) (local netip.Addr, err error) {
	s := m.server
	if s.shell, err = s.target.OpenShell(ctx); err != nil {
		return local, err
	}
	text, err := s.shell.Run(ctx, `echo "uid $(id -u)"; echo "user $(id -un)"; echo "groups $(id -G)"; set -- $SSH_CONNECTION; echo "local $3"`)
	if err != nil {
		return local, err
	}
	login := parseSurvey(text)
	s.user = login.get("user")
	s.groups = strings.Fields(login.get("groups"))
	s.isRoot = login.get("uid") == "0"
	if !s.isRoot {
		if err := s.shell.Sudo(ctx, m.askPassword); err != nil {
			return local, fmt.Errorf("become root with sudo: %w", err)
		}
	}
	return addressIn(login.get("local")), nil
}

func (m *machine) askPassword(isRetry bool) (string, error) {
	if !m.docker.In().IsTerminal() {
		return "", errors.New("sudo needs a password, but the input is not a terminal. Run the command in a terminal, log in as root, or allow sudo without a password")
	}
	if isRetry {
		fmt.Fprintln(m.docker.Err(), "Sorry, try again.")
	}
	return apiclient.PromptSecret(m.docker, printable(fmt.Sprintf("[sudo] password for %s on %s: ", m.server.user, m.name)))
}

// attach inspects the running node through the shell's login.
func (m *machine) attach(ctx context.Context, stored *connect.Swarm) error {
	m.facts.isUninspected = false
	err := m.server.shell.ShareLogin(ctx, m.server.target)
	if errors.Is(err, sshconn.ErrNotShared) {
		// An older release serves the API only as the login user, who may not have access yet.
		_, err = m.openRootShell(ctx)
		m.facts.isUninspected = err == nil && !m.server.isRoot && m.server.target.CheckNewLogin(ctx) != nil
	}
	if err != nil || m.facts.isUninspected {
		return err
	}
	return m.inspect(ctx, stored)
}

// minFreeMiB is enough for the binary, its upload, and the image of the network test.
const minFreeMiB = 512

func (s survey) facts() facts {
	f := facts{
		hostname: s.get("hostname"), arch: goArch(s.get("arch")), kernel: s.get("kernel"),
		clockAhead: clockAhead(s.get("time")), ports: map[string]string{}, unfit: s.unfit(), overSSH: true,
		isUninspected: s.is("binary") && !s.is("running"),
	}
	for _, line := range s["address"] {
		device, address, _ := strings.Cut(line, " ")
		f.addresses = append(f.addresses, deviceAddress{device, addressIn(address)})
	}
	for _, line := range s["port"] { // such as: 80/tcp users:(("nginx",pid=7,fd=6))
		port, _, _ := strings.Cut(line, " ")
		owner := "the kernel or another program"
		if parts := strings.Split(line, `"`); len(parts) > 1 {
			owner = parts[1]
		}
		// A node starts its other processes as /proc/self/exe.
		if isOwn := s.is("binary") && (strings.HasPrefix(owner, "skep") || owner == "exe"); !isOwn {
			f.ports[port] = owner
		}
	}
	return f
}

// unfit returns the reasons why the server cannot be a node.
func (s survey) unfit() (reasons []string) {
	if system := s.get("system"); system != "Linux" {
		return []string{fmt.Sprintf("the machine runs %s, but nodes need Linux", system)}
	}
	if !s.hasTool("systemd") && !s.is("running") {
		reasons = append(reasons, "the machine does not run systemd: install the binary and start 'skep boot' with its init system first")
	}
	// A running node tests the system calls themselves, which its distribution may have added to an old version.
	if isTooOld(s.get("kernel")) && !s.is("running") {
		reasons = append(reasons, fmt.Sprintf("the machine has Linux %s, but nodes need %d.%d or later: upgrade its kernel", s.get("kernel"), oldestMajor, oldestMinor))
	}
	if s.is("no-feature") {
		reasons = append(reasons, fmt.Sprintf("the machine's kernel %s does not provide %s: if the kernel was just upgraded, reboot. A container such as LXC may not allow them",
			s.get("kernel"), s.get("no-feature")))
	}
	if s.is("no-program") {
		reasons = append(reasons, "install these programs first: "+s.get("no-program"))
	}
	if free, err := strconv.Atoi(s.get("free-kb")); err == nil && free>>10 < minFreeMiB {
		reasons = append(reasons, fmt.Sprintf("the disk of /var/lib/skep has %d MiB free, but a node needs at least %d MiB", free>>10, minFreeMiB))
	}
	return reasons
}

// The oldest version of Linux that runs containers is the first with openat2.
const oldestMajor, oldestMinor = 5, 6

// isTooOld takes the output of "uname -r".
func isTooOld(release string) bool {
	var major, minor int
	_, err := fmt.Sscanf(release, "%d.%d", &major, &minor)
	return err == nil && slices.Compare([]int{major, minor}, []int{oldestMajor, oldestMinor}) < 0
}
