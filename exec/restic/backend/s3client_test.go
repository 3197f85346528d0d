package backend

import (
	"errors"
	"net/http"
	"testing"
	"time"

	minio "github.com/minio/minio-go/v7"

	"skep/store/backupspec"
)

func TestRefusal_TellsAFullBucketFromAWrongKey(t *testing.T) {
	for message, want := range map[string]bool{
		"Forbidden: Bucket size quota is reached, maximum total size of objects for this bucket: 35000000.": true,
		"Forbidden: Object quota is reached, maximum objects for this bucket: 10":                           true,
		"Cannot upload files, storage cap exceeded. See the Caps & Alerts page to increase your cap.":       true,
		"Cannot download file, download bandwidth or transaction (Class B) cap exceeded.":                   false,
		"Access Denied": false,
	} {
		err := new(s3Client).refusal(minio.ErrorResponse{StatusCode: http.StatusForbidden, Code: "AccessDenied", Message: message})
		if errors.Is(err, ErrFull) != want {
			t.Errorf("%s: got %v", message, err)
		}
	}
}

func TestS3Client_UsesTheAmazonHostThatTheUserHasNamed(t *testing.T) {
	for _, host := range []string{"s3.eu-central-1.amazonaws.com", "s3.dualstack.eu-central-1.amazonaws.com"} {
		c, err := newS3Client(backupspec.Target{Host: host, AccessKey: "key", SecretKey: "secret"})
		if err != nil {
			t.Fatal(err)
		}
		// The client knows its region, so it signs the URL without sending a request.
		signed, err := c.current.Load().PresignedGetObject(t.Context(), "shop", "config", time.Minute, nil)
		if err != nil || signed.Host != "shop."+host {
			t.Errorf("%s: got %v, %v", host, signed, err)
		}
	}
}
