// Package iampolicy converts an identity policy of AWS IAM to a policy of cmq, for cmq policy import.
//
// Each statement is converted separately, so that a Deny also overrides the user's other policies. Where cmq cannot
// express a statement exactly, an Allow becomes narrower, a Deny becomes wider, or the whole policy is refused.
//
// Two things are assumed, and the notes of a conversion state them: the policy's account in cmq replaces one AWS account
// in one region, and names that differ only in case mean the same queue or topic.
package iampolicy
