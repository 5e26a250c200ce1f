package s3_test

import (
	"fmt"
	"log"

	"github.com/samsalog/samsa/service/backup/s3"
)

func ExampleNew() {
	store, err := s3.New(s3.Config{
		Bucket: "backups", Prefix: "orders",
		Endpoint:  "storage.example.com",      // omit it for Amazon S3
		AccessKey: "key", SecretKey: "secret", // omit them to use the environment
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(store) // pass it to backup.Recover and backup.Run
	// Output: s3://backups/orders?endpoint=storage.example.com
}

func ExampleParseURL() {
	cfg, err := s3.ParseURL("s3://backups/orders?region=eu-west-1")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(cfg.Bucket, cfg.Prefix, cfg.Region)
	// Output: backups orders eu-west-1
}
