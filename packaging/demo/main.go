// Demo is the program behind make demo. It boots three managers on this host, shows a node failure,
// an unlock and two rotations (tour.go), and then serves their site until it is interrupted.
//
// The nodes' processes, network and disks exist only in namespaces, which the kernel removes when
// this process exits. The host gets a loopback port, a directory with a socket, and one cgroup for
// each node. Its interfaces, routes and firewall are not involved.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

type options struct {
	binary string
	port   int
	uid    int
	once   bool
}

func main() {
	// Namespaces belong to a thread, and a child process inherits those of the thread that starts it.
	// So this goroutine creates all namespaces and starts all processes.
	runtime.LockOSThread()

	var o options
	flag.StringVar(&o.binary, "binary", "bin/skep", "the skep binary")
	flag.IntVar(&o.port, "port", 8080, "the first port to try for the site")
	flag.IntVar(&o.uid, "uid", 0, "the user who may use the API socket")
	flag.BoolVar(&o.once, "once", false, "exit after the last step")
	number := flag.Int("machine", 0, "internal: run as the init process of this machine")
	flag.Parse()

	// The signals stay caught until the exit, so that a second Ctrl-C cannot interrupt the cleanup.
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	// A closed stdout must not kill the process either. It becomes a write error.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	var err error
	if *number != 0 {
		err = runInit(ctx, &machine{number: *number}, flag.Args())
	} else {
		err = run(ctx, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

const instructions = `
The site is at http://%[1]s/. In another terminal, try:

  %[2]s -H unix://%[3]s dashboard
  %[2]s -H unix://%[3]s service scale hello=5

docker accepts the same -H option. The nodes have no internet access.
Press Ctrl-C to stop them and remove everything.
`

func run(ctx context.Context, o options) (err error) {
	site, err := listenOnFreePort(ctx, o.port) // while this thread is still in the host's network
	if err != nil {
		return err
	}
	defer site.Close()

	s := new(sandbox)
	defer func() { err = errors.Join(err, s.remove()) }()
	if err = s.create(o.binary); err != nil {
		return err
	}
	api, err := listenForUser(ctx, s.dir+"/skep.sock", o.uid)
	if err != nil {
		return err
	}
	defer api.Close()

	if err = tour(ctx, s); ctx.Err() != nil {
		return errors.New("interrupted")
	} else if err != nil {
		return fmt.Errorf("%w\n%s", err, s.logTails())
	}
	entry := s.machines[1]
	go relay(ctx, site, s.lan, "tcp", entry.address()+":80")
	go relay(ctx, api, s.lan, "unix", entry.socket())
	if err = checkSite(ctx, site.Addr()); err != nil || o.once {
		return err
	}
	if _, err = fmt.Printf(instructions, site.Addr(), o.binary, api.Addr()); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}
