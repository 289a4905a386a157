// Package aws tests cmq with clients of Amazon SQS and SNS, and with Lambda's runtime clients, against three real nodes.
// It is a module of its own, so that Amazon's SDK for Go is no dependency of cmq. The tests also run the examples for AWS clients in docs/guides.
//
// make aws runs the tests of the SDK for Go. The tests of other clients download about 500 MB, so they run only in
// soak tests, such as sqs-clients and aws-apps. These set CMQ_SQS_CLIENTS to the directory in which the clients are
// installed and kept for later runs. They need Python 3.15, Java 25 and Maven 3.10, and install Node.js 26 with
// micromamba. The programs that use the clients are in testdata. The program in sender belongs to the availability
// benchmark.
package aws
