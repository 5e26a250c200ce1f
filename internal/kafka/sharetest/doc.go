// Package sharetest tests share groups on whole clusters with Kafka listeners, in virtual time. It has only tests.
//
// Its workers send raw requests, so that a test knows when each fetch began and each acknowledgement was confirmed.
package sharetest
