// The messages of two-party inference between a device, a server and a dealer (docs/internals/protocol.md#private-inference).
// As net/wire/messages.h. Their payloads are those of models/twoparty; each receiver checks the size before it allocates.
#pragma once

#include <cstdint>
#include <string>

#include "net/wire/messages.h"

namespace tideline::wire {

// Bounds how long a stalled request holds a server's memory.
inline constexpr std::uint32_t kPrivateTimeoutMsMax = 3'600'000;

// Device to server: selects the model of this connection. Payload: none for installed weights, or a weights file for a trial.
struct PrivateOpen {
  static constexpr FrameType kType = FrameType::kPrivateOpen;
  Sha256 model;  // the id in the public file and in the weights file
  Sha256 circuit;
  std::string dealer;
  std::string dealer_address;  // "host:port"; used only in a trial
  bool operator==(const PrivateOpen&) const = default;
};

// Device to dealer: selects the circuit of this connection, and the node that may fetch the other half of each deal. Payload: the
// circuit.
struct PrivateCircuit {
  static constexpr FrameType kType = FrameType::kPrivateCircuit;
  std::string server;
  bool operator==(const PrivateCircuit&) const = default;
};

// The response to both.
struct PrivateReady {
  static constexpr FrameType kType = FrameType::kPrivateReady;
  bool operator==(const PrivateReady&) const = default;
};

// Device to dealer: makes the material of one request. The response has the device's half.
struct PrivateDeal {
  static constexpr FrameType kType = FrameType::kPrivateDeal;
  bool operator==(const PrivateDeal&) const = default;
};

// Server to dealer: takes the server's half, which the dealer then forgets.
struct PrivateFetch {
  static constexpr FrameType kType = FrameType::kPrivateFetch;
  Sha256 ticket;
  bool operator==(const PrivateFetch&) const = default;
};

// The response to both. Payload: one half of a deal.
struct PrivateMaterial {
  static constexpr FrameType kType = FrameType::kPrivateMaterial;
  Sha256 ticket;
  std::uint64_t compute_ns = 0;  // of making the deal; 0 in the response to a fetch
  bool operator==(const PrivateMaterial&) const = default;
};

// Device to server: starts a request. Payload: the device's message of the first round.
struct PrivateBegin {
  static constexpr FrameType kType = FrameType::kPrivateBegin;
  Sha256 ticket;
  std::uint32_t timeout_ms = 1;  // 1 to kPrivateTimeoutMsMax
  bool operator==(const PrivateBegin&) const = default;
};

// Every later message of the request, in both directions. Payload: that of the round. The device sends zeros in the fields.
struct PrivateRound {
  static constexpr FrameType kType = FrameType::kPrivateRound;
  std::uint64_t compute_ns = 0;      // the server's, so far
  std::uint64_t fetch_ns = 0;        // of getting its material
  std::uint64_t material_bytes = 0;  // that it received
  bool operator==(const PrivateRound&) const = default;
};

template <>
bool fits_payload(const PrivateOpen&, std::uint64_t);
template <>
bool fits_payload(const PrivateCircuit&, std::uint64_t);
template <>
bool fits_payload(const PrivateReady&, std::uint64_t);
template <>
bool fits_payload(const PrivateDeal&, std::uint64_t);
template <>
bool fits_payload(const PrivateFetch&, std::uint64_t);
template <>
bool fits_payload(const PrivateMaterial&, std::uint64_t);
template <>
bool fits_payload(const PrivateBegin&, std::uint64_t);
template <>
bool fits_payload(const PrivateRound&, std::uint64_t);

}  // namespace tideline::wire
