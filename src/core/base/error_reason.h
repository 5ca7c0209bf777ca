// ErrorReason: what exactly has failed, where a caller reacts to more than the code (docs/internals/errors.md).
#pragma once

#include <cstdint>

#include "core/base/result.h"

namespace tideline {

// The numbers are neither stored nor sent; the names in error_kinds.cpp are. Each reason has its row there, in this order.
enum class ErrorReason : std::uint16_t {
  kNone,
  kOtherVersion,      // The peer speaks another version of the protocol.
  kMissingFeature,    // The node's build, role or engine cannot run this, and another node's may.
  kDraining,          // The node is shutting down and accepts no new work.
  kVideoGap,          // The H.264 decoder has lost the stream. The request can be sent again, and is then a key frame.
  kLostTiles,         // A tile to merge is no longer stored. The code kNotFound would mean a lost plan.
  kLostOnNode,        // The node no longer has what it was given, such as a plan or a measurement.
  kWrongAddress,      // The host name does not resolve, or another node listens there.
  kWrongCertificate,  // The certificate is valid, but belongs to another node.
  kBadReply,          // A node's reply is malformed, or does not match the request.
  kMemoryLimit,       // A model or a measurement has reached its memory limit.
  kConnectionQuota,   // The caller's identity has all the connections that the node allows it.
  kNextNotAllowed,    // The node may not call the next node at the given address.
  kFilterRefused,     // The node cannot run the task's filter model.
  kDroppedFrame,      // The frame has given way to others, which does not count as a failure.
  kShed,              // A full engine has not started the request, which would have timed out.
  kShareRefused,      // Other tasks have reserved too much of the node's engine or link.
  kUploadsBusy,       // The node, or the caller's quota there, allows no further upload at the same time.
  kStoreFull,         // The node's disk, or the caller's quota there, has no room for a segment.
  kOpenFileLimit,     // The process has reached its limit of open files.
  kSampleMissing,     // The model cannot be loaded without a sample image.
  kModelUnusable,     // A model of a fleet cannot be loaded, whichever task uses it.
  kBrokerSilent,      // The MQTT broker has not responded in time.
  kCountersHidden,    // The host has energy counters, but this user may not read them.
  kConflict,          // Another edit came first.
  kZeroFeature,       // A device of a multi-view model has a feature that one bit cannot carry.
};

}  // namespace tideline
