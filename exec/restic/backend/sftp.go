package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"skep/store/backupspec"
	"skep/store/errkind"
)

// server is the file system of an SFTP server.
type server struct {
	conn   net.Conn
	client *sftp.Client
}

func openSFTP(target backupspec.Target, name string) (Backend, error) {
	config, err := sshConfig(target)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context) (*server, error) { return dialSFTP(ctx, target.Host, config) }
	return &redialing{dial: dial, root: path.Join(target.Path, name)}, nil
}

func dialSFTP(ctx context.Context, host string, config *ssh.ClientConfig) (*server, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, &outage{cause: fmt.Errorf("connect to the backup target: %w", err)}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	client, err := logIn(conn, host, config)
	if err == nil {
		return &server{conn, client}, nil
	}
	_ = conn.Close()
	err = fmt.Errorf("log in as %s: %w", config.User, err)
	if _, broken := errors.AsType[net.Error](err); broken || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, &outage{cause: err}
	}
	return nil, err // A refused login is not repeated: the server might lock the account.
}

// answers reports whether the connection still works.
func (s server) answers() bool {
	_, err := s.client.Getwd()
	_, refused := errors.AsType[*sftp.StatusError](err)
	return err == nil || refused || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
}

func logIn(conn net.Conn, host string, config *ssh.ClientConfig) (*sftp.Client, error) {
	secure, channels, requests, err := ssh.NewClientConn(conn, host, config)
	if err != nil {
		return nil, err
	}
	return sftp.NewClient(ssh.NewClient(secure, channels, requests), sftp.UseConcurrentWrites(true))
}

func sshConfig(target backupspec.Target) (*ssh.ClientConfig, error) {
	config := &ssh.ClientConfig{User: target.User, HostKeyCallback: oneOf(target.HostKeys)}
	for _, key := range target.HostKeys { // A server with several keys must show one that is known.
		if key.Type() == ssh.KeyAlgoRSA {
			config.HostKeyAlgorithms = append(config.HostKeyAlgorithms, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			config.HostKeyAlgorithms = append(config.HostKeyAlgorithms, key.Type())
		}
	}
	if target.SSHKey != "" {
		signer, err := ssh.ParsePrivateKey([]byte(target.SSHKey))
		if err != nil {
			return nil, fmt.Errorf("read SKEP_SSH_KEY: %w", err)
		}
		config.Auth = append(config.Auth, ssh.PublicKeys(signer))
	}
	if target.SSHPassword != "" {
		config.Auth = append(config.Auth, ssh.Password(string(target.SSHPassword)))
	}
	return config, nil
}

func oneOf(known []ssh.PublicKey) ssh.HostKeyCallback {
	return func(_ string, _ net.Addr, shown ssh.PublicKey) error {
		for _, key := range known {
			if bytes.Equal(key.Marshal(), shown.Marshal()) {
				return nil
			}
		}
		return fmt.Errorf("the server's key %s is not in SKEP_SSH_HOST_KEY, the backup target's list of trusted SSH host keys", ssh.FingerprintSHA256(shown))
	}
}

func (s server) create(name string, data []byte) error {
	file, err := s.client.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return s.explain(name, len(data), err)
	}
	_ = file.Chmod(0o600) // Some servers have no modes.
	_, err = file.Write(data)
	if _, canSync := s.client.HasExtension("fsync@openssh.com"); canSync && err == nil {
		err = file.Sync()
	}
	return s.explain(name, len(data), errors.Join(err, file.Close()))
}

// explain names a full disk, which the protocol reports as a mere failure.
func (s server) explain(name string, size int, err error) error {
	if _, refused := errors.AsType[*sftp.StatusError](err); !refused {
		return err
	}
	if disk, err := s.client.StatVFS(path.Dir(name)); err == nil && disk.Bavail*disk.Frsize < uint64(size) {
		return errkind.Errorf(ErrFull, "no space left on the server")
	}
	return err
}

func (s server) rename(from, to string) error {
	if _, ok := s.client.HasExtension("posix-rename@openssh.com"); ok {
		return s.client.PosixRename(from, to)
	}
	return s.client.Rename(from, to)
}

func (s server) mkdir(name string) error { return s.client.Mkdir(name) }

func (s server) open(name string) (readerAtCloser, error) { return s.client.Open(name) }

func (s server) stat(name string) (fs.FileInfo, error) { return s.client.Stat(name) }

func (s server) readDir(name string) ([]fs.FileInfo, error) { return s.client.ReadDir(name) }

func (s server) remove(name string) error { return s.client.Remove(name) }

// Close ends the connection first, which releases the calls that hang on it.
func (s server) Close() error {
	_ = s.conn.Close()
	_ = s.client.Close()
	return nil
}
