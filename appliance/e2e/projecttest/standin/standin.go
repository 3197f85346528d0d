// Package standin is the program that replaces every program in the images of a Compose project under test, so that
// package projecttest can see a container from the inside. It never runs its arguments, so a project's commands and
// scripts do nothing. It has three roles:
//
//   - As a container's main process, it serves each [Request] on a Unix socket: it describes itself, writes marks
//     into its mounts, reads them, and connects to other containers.
//   - As [Relay], which the test starts with exec, it passes one request to that socket and prints the [Answer].
//   - As a health check, it succeeds at once.
package standin

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Relay is the name under which the program hands the [Request] in its argument to the main
// process, and prints the [Answer].
const Relay = "/standin-relay"

// Ports is the variable in which an image has the TCP ports that it listens at.
const Ports = "STANDIN_PORTS"

// Request says what the main process is to do, in the order of the fields.
type Request struct {
	// Write has the mark for each path, and Read the paths to describe.
	Write map[string]string
	Read  []string
	// Find has paths that must exist, and are not read.
	Find []string
	// Resolve has names, and Dial has HOST:PORT of other stand-ins.
	Resolve, Dial []string
	// End makes it exit with success, as a job does.
	End bool
}

// Answer is what the main process has found.
type Answer struct {
	// ID differs for each process. It is the answer at Port, and at the ports in [Ports].
	ID   string
	Port int

	Args, Env     []string
	Dir, Hostname string
	UID, GID      int
	Groups        []int
	// Limits has the capabilities and the like, by the kernel's names.
	Limits map[string]string

	// Refused has the reason for each path that could not be written.
	Refused map[string]syscall.Errno
	Trees   map[string]Tree
	Missing []string
	// Resolved has the names that have an address, and Dialed the ID or the error for each address.
	Resolved []string
	Dialed   map[string]string
}

// Run is the whole program.
func Run() error {
	// Containers may share a network, and with it the names of sockets. Their mounts are their own.
	mounts, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return err
	}
	socket := "@standin-" + mounts
	if os.Args[0] == Relay {
		return relay(socket, os.Args[1])
	}
	if parentIsOutside := os.Getppid() == 0 && os.Getpid() != 1; parentIsOutside {
		return nil // it was started by exec, so it is a health check
	}
	requests, err := net.Listen("unix", socket)
	if err != nil {
		return nil // the main process has the socket, so this is a health check in the host's PID namespace
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT)
	defer stop()
	context.AfterFunc(ctx, func() { _ = requests.Close() })
	return serve(requests)
}

func relay(socket, request string) error {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err = io.WriteString(c, request); err == nil {
		_, err = io.Copy(os.Stdout, c)
	}
	return err
}

func serve(requests net.Listener) error {
	self := describe()
	// The replicas of a service have one address, so they need one port.
	const usual = 7777
	if self.Port = listen(usual, self.ID); self.Port == 0 {
		self.Port = listen(0, self.ID)
	}
	for word := range strings.FieldsSeq(os.Getenv(Ports)) {
		port, _ := strconv.Atoi(word)
		listen(port, self.ID)
	}
	for {
		c, err := requests.Accept()
		if err != nil {
			return nil //nolint:nilerr // a signal has closed it
		}
		var r Request
		if err = json.NewDecoder(c).Decode(&r); err == nil {
			err = json.NewEncoder(c).Encode(answer(self, r))
		}
		if _ = c.Close(); err != nil || r.End {
			return err
		}
	}
}

func describe() Answer {
	a := Answer{ID: rand.Text(), Args: os.Args, Env: os.Environ(), UID: os.Getuid(), GID: os.Getgid(), Limits: map[string]string{}}
	a.Dir, _ = os.Getwd()
	a.Hostname, _ = os.Hostname()
	a.Groups, _ = os.Getgroups()
	status, _ := os.ReadFile("/proc/self/status")
	for line := range strings.Lines(string(status)) {
		if name, value, _ := strings.Cut(line, ":"); slices.Contains([]string{"Umask", "CapEff", "CapBnd", "NoNewPrivs", "Seccomp"}, name) {
			a.Limits[name] = strings.TrimSpace(value)
		}
	}
	var shm syscall.Statfs_t
	if syscall.Statfs("/dev/shm", &shm) == nil {
		a.Limits["shm"] = fmt.Sprint(shm.Blocks * uint64(shm.Bsize))
	}
	a.Limits["first process"] = strconv.FormatBool(os.Getpid() == 1)
	return a
}

// listen answers every connection at a TCP port with id. It returns the port that it got, or 0.
func listen(port int, id string) int {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{Port: port})
	if err != nil {
		return 0
	}
	go func() {
		for c, acceptErr := l.Accept(); acceptErr == nil; c, acceptErr = l.Accept() {
			_, _ = io.WriteString(c, id)
			_ = c.Close()
		}
	}()
	address, _ := l.Addr().(*net.TCPAddr)
	return address.Port
}

const patience = 3 * time.Second

func answer(a Answer, r Request) Answer {
	a.Refused, a.Trees, a.Dialed = map[string]syscall.Errno{}, map[string]Tree{}, map[string]string{}
	for path, mark := range r.Write {
		if reason := write(path, mark); reason != 0 {
			a.Refused[path] = reason
		}
	}
	for _, path := range r.Read {
		a.Trees[path] = ReadTree(path)
	}
	a.Missing = slices.DeleteFunc(r.Find, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, name := range r.Resolve {
		all.Go(func() {
			_, err := net.DefaultResolver.LookupIP(ctx, "ip4", name)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				a.Resolved = append(a.Resolved, name)
			}
		})
	}
	for _, address := range r.Dial {
		all.Go(func() {
			id := Dial(address)
			mu.Lock()
			defer mu.Unlock()
			a.Dialed[address] = id
		})
	}
	all.Wait()
	return a
}

// Dial returns the ID of the stand-in at an address, or the text of an error.
func Dial(address string) string {
	c, err := net.DialTimeout("tcp4", address, patience)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(patience))
	id, err := io.ReadAll(c)
	if err != nil {
		return err.Error()
	}
	return string(id)
}
