// The two files of a model for private inference (docs/internals/two-party.md#files). Neither is ONNX, so no other program
// can mistake the public one for the model. Functions without state; the decoders are safe on any bytes.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "models/twoparty/circuit.h"
#include "models/twoparty/scales.h"

namespace tideline {

// All that the device has.
struct PublicModel {
  Sha256 id;  // random: a hash of the weights would confirm a guess
  twoparty::Circuit circuit;
  // ONNX with the model's inputs and outputs and none of its layers, to which model.yaml is applied. Its results mean nothing.
  std::string stand_in;
  std::string head;  // ONNX of the layers before the cut; empty: there are none
  std::vector<std::string> approximations;
  std::optional<twoparty::Scales> scales = {};  // absent in a file of version 1
};

// All that the server has.
struct ServerModel {
  Sha256 id;
  twoparty::Circuit circuit;
  twoparty::Weights weights;
};

// The weights within twoparty's limits, their biases, and the circuit.
inline constexpr Bytes kWeightsFileBytesMax =
    2 * sizeof(twoparty::Word) * twoparty::kElementsMax + 2 * twoparty::kCircuitBytesMax;

std::string encode_public_file(const PublicModel& model);
std::string encode_weights_file(const ServerModel& model);
// kCorrupt for a damaged file, kUnsupported for one of a later release, kInvalidArgument for another kind of file.
Result<PublicModel> decode_public_file(std::string_view bytes);
Result<ServerModel> decode_weights_file(std::string_view bytes);

enum class PrivateFileKind { kPublic, kWeights };
struct PrivateFileHeader {
  PrivateFileKind kind = PrivateFileKind::kPublic;
  Sha256 id;
};
// Reads only the first bytes. Nothing for any other file, or one that cannot be read.
std::optional<PrivateFileHeader> peek_private_file(const std::string& path);

}  // namespace tideline
