package registry_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"skep/exec/registry"
	"skep/store/needs"
)

// runWith runs a program with an input.
func runWith(t *testing.T, input, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), needs.Program(t, program), args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// buildHelper puts Docker's helper for pass into the test's PATH. Debian's package will not do:
// once it is installed, every docker login on the machine uses it.
func buildHelper(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	runWith(t, "", "go", "build", "-buildvcs=false", "-o", dir+"/docker-credential-pass", "github.com/docker/docker-credential-helpers/pass/cmd")
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
}

// passwordStore gives the test an empty store of pass, with a key and an agent of its own.
func passwordStore(t *testing.T) {
	t.Helper()
	home := t.TempDir()
	if err := os.Chmod(home, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GNUPGHOME", home)
	t.Setenv("PASSWORD_STORE_DIR", t.TempDir())
	stop := exec.Command(needs.Program(t, "gpgconf"), "--homedir", home, "--kill", "all") // it runs when the context has ended
	t.Cleanup(func() {
		if err := stop.Run(); err != nil {
			t.Errorf("stop gpg-agent: %v", err)
		}
	})
	runWith(t, "", "gpg", "--batch", "--passphrase", "", "--quick-generate-key", "node@skep.test", "future-default", "default", "never")
	runWith(t, "", "pass", "init", "node@skep.test")
}

func TestLogin_ComesFromPass(t *testing.T) {
	needs.Long(t)
	buildHelper(t)
	passwordStore(t)
	var password atomic.Value
	private, unknown := protected(t, &password), protected(t, &password)
	public := serve(t, func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if login := r.Header.Get("Authorization"); login != "" {
				t.Errorf("a registry that the helper does not know got %q", login)
			}
			_, _ = w.Write([]byte("{}"))
		})
	})
	c := registry.New(registry.Config{Hosts: []registry.Host{
		{Host: private, Helper: "pass"}, {Host: unknown, Helper: "pass"}, {Host: public, Helper: "pass"},
	}})
	store := func(secret string) {
		runWith(t, fmt.Sprintf(`{"ServerURL":%q,"Username":"u","Secret":%q}`, private, secret), "docker-credential-pass", "store")
	}
	pull := func(when, host, want string) {
		t.Helper()
		err := manifest(t, c, host+"/app", "1", nil)
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary")) {
			t.Errorf("%s: %v, want %q", when, err, want)
		}
	}

	password.Store("canary-1")
	store("canary-1")
	pull("with the stored password", private, "")
	pull("from an unknown registry that wants a login", unknown, "pull access denied")
	pull("from an unknown registry that wants none", public, "")

	password.Store(`canary "2"`)
	pull("with a password that has expired", private, "pull access denied")
	store(`canary "2"`)
	pull("with the new password", private, "")

	t.Setenv("GNUPGHOME", os.DevNull)
	pull("without the key", private, "from docker-credential-pass: exit status 1")
}
