#include "core/base/error_kinds.h"

namespace tideline {
namespace {

enum ErrorKind : unsigned {
  kDenial = 1U << 0U,
  kUnreachable = 1U << 1U,
  kOffline = 1U << 2U,
  kTemporary = 1U << 3U,
  kPermanent = 1U << 4U,
  kOutage = 1U << 5U,
  kRouteFailure = 1U << 6U,
  kLostPlan = 1U << 7U,
};

unsigned kinds_of(ErrorCode code) {
  switch (code) {
    case ErrorCode::kDisconnected: return kUnreachable | kOffline | kTemporary | kOutage | kRouteFailure | kLostPlan;
    case ErrorCode::kDeadlineExceeded: return kUnreachable | kOffline | kTemporary | kOutage;
    case ErrorCode::kUnauthenticated: return kDenial | kOffline | kOutage | kRouteFailure | kLostPlan;
    case ErrorCode::kPermissionDenied: return kDenial | kOutage | kLostPlan;
    // A node has restarted, or its host name does not resolve yet.
    case ErrorCode::kNotFound: return kTemporary | kOutage | kRouteFailure | kLostPlan;
    case ErrorCode::kOverloaded: return kTemporary | kOutage;
    // A node that shuts down cancels its requests.
    case ErrorCode::kCancelled: return kOutage | kRouteFailure;
    case ErrorCode::kInvalidArgument:
    case ErrorCode::kUnsupported: return kPermanent;
    // kCorrupt is also the code of a damaged image, which would fail on every route.
    case ErrorCode::kCorrupt:
    case ErrorCode::kInternal:
    case ErrorCode::kInfeasible: return 0;
  }
  return 0;
}

// A reason adds to the kinds of its code.
unsigned kinds_of(ErrorReason reason) {
  switch (reason) {
    case ErrorReason::kDraining: return kRouteFailure;
    case ErrorReason::kLostTiles: return kOutage;
    default: return 0;
  }
}

bool has_kind(const Error& error, ErrorKind kind) { return ((kinds_of(error.code) | kinds_of(error.reason)) & kind) != 0; }

}  // namespace

bool is_denial(ErrorCode code) { return (kinds_of(code) & kDenial) != 0; }
bool is_unreachable(const Error& error) { return has_kind(error, kUnreachable); }
bool is_offline(const Error& error) { return has_kind(error, kOffline); }
bool is_temporary(const Error& error) { return has_kind(error, kTemporary); }
bool is_permanent(const Error& error) { return has_kind(error, kPermanent); }
bool is_outage(const Error& error) { return has_kind(error, kOutage); }
bool is_route_failure(const Error& error) { return has_kind(error, kRouteFailure); }
bool may_have_lost_plan(const Error& error) { return has_kind(error, kLostPlan); }

}  // namespace tideline
