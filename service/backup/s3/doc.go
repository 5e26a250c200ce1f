// Package s3 keeps a backup archive in Amazon S3 or a compatible object store. It is a separate
// module, so that other programs avoid its dependencies.
//
// The server must support conditional writes (If-None-Match), and list keys in order and
// consistently. Amazon's general purpose buckets do, but its directory buckets do not. A backup refuses
// a server that ignores the condition.
//
// The bucket must exist. A backup needs s3:ListBucket on the bucket, and s3:GetObject, s3:PutObject
// and s3:DeleteObject on the keys below the prefix. A restore that does not adopt the archive needs
// only the first two. Do not let lifecycle rules expire or archive current objects: the newest point
// can depend on an object of any age.
package s3
