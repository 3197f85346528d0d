package hostos

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"aead.dev/minisign"
	"github.com/containerd/errdefs"

	"skep/admin/engine/skepapi"
	"skep/admin/osimage"
	"skep/store/errkind"
)

// Update implements [skepapi.OS].
func (s *System) Update(ctx context.Context, u skepapi.OSUpdate, tell func(string)) error {
	keys, err := s.keys(u.Key)
	if err != nil {
		return err
	}
	if !u.Force { // most obstacles are known before the transfer
		if err = s.cfg.NextBoot.CheckReboot(); err != nil {
			return err
		}
	}
	if u.URL != "" {
		tell("Fetching " + u.URL)
	}
	return from(ctx, u.URL, u.Body, func(r io.Reader) error {
		to, err := s.System.Update(ctx, r, keys, s.vet(u.Force), tell)
		if err != nil {
			return err
		}
		tell(fmt.Sprintf("Restarting with %s", to.Version))
		return s.Restart(ctx)
	})
}

// keys returns the keys that may have signed an update.
func (s *System) keys(also string) (keys []minisign.PublicKey, err error) {
	named, err := s.cfg.File.Config().OS.Key()
	if err != nil {
		return nil, fmt.Errorf("os.update_key: %w", err)
	}
	for name, text := range map[string]string{"the build's key": s.cfg.UpdateKey, "os.update_key": named, "key": also} {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		key, err := osimage.ParseKey(text)
		if err != nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%s: %v", name, err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// from calls do with the content at url, or with body if url is empty.
func from(ctx context.Context, url string, body io.Reader, do func(io.Reader) error) error {
	if url == "" {
		return do(body)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "%v", err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return errkind.Errorf(errdefs.ErrUnavailable, "get %s: %s", url, resp.Status)
	}
	return do(resp.Body)
}
