#include "models/private_model/private_files.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <filesystem>
#include <fstream>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

// magic | u32 version | id | parts, each u64 length and bytes | SHA-256 of all before it
constexpr std::string_view kPublicMagic = "TLPM", kWeightsMagic = "TLPW";
// Version 2 of the public file has the scales as its last part. The weights file has only version 1.
constexpr std::uint32_t kFirstVersion = 1, kScalesVersion = 2;
constexpr std::size_t kVersionAt = 4, kIdAt = 8, kHashBytes = sizeof(Sha256::bytes), kPartsAt = kIdAt + kHashBytes;
constexpr std::size_t kPartsMax = twoparty::kGatesMax + 1;
constexpr std::size_t kFixedPublicParts = 3;
constexpr std::size_t kApproximationBytesMax = 400;
static_assert(std::endian::native == std::endian::little, "numbers are copied as they are");

template <class Value>
std::string_view raw_view(const Value* values, std::size_t count = 1) {
  return {reinterpret_cast<const char*>(values), count * sizeof(Value)};
}

template <class Value>
Value value_at(std::string_view bytes, std::size_t offset) {
  Value value;
  std::memcpy(&value, bytes.data() + offset, sizeof(Value));
  return value;
}

std::string pack_parts(std::string_view magic, std::uint32_t version, const Sha256& id,
                       const std::vector<std::string_view>& parts) {
  std::string bytes(magic);
  bytes.append(raw_view(&version)).append(raw_view(&id.bytes));
  for (const std::string_view part : parts) {
    const std::uint64_t length = part.size();
    bytes.append(raw_view(&length)).append(part);
  }
  const Sha256 checksum = sha256(bytes);
  return bytes.append(raw_view(&checksum.bytes));
}

Sha256 hash_at(std::string_view bytes, std::size_t offset) { return {value_at<decltype(Sha256::bytes)>(bytes, offset)}; }

Error damaged_file() { return {ErrorCode::kCorrupt, "the file is damaged or incomplete: copy it again"}; }

Result<std::vector<std::string_view>> unpack_parts(std::string_view bytes, std::string_view magic, std::uint32_t newest) {
  if (!bytes.starts_with(magic))
    return Error{ErrorCode::kInvalidArgument, fmt::format("expected a file from `tideline plan --private --{}-out`",
                                                          magic == kPublicMagic ? "public" : "weights")};
  if (bytes.size() < kPartsAt + kHashBytes) return damaged_file();
  const std::string_view content = bytes.substr(0, bytes.size() - kHashBytes);
  if (sha256(content) != hash_at(bytes, content.size())) return damaged_file();
  if (const auto version = value_at<std::uint32_t>(bytes, kVersionAt); version < kFirstVersion || version > newest)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the file has version {}, and this release reads up to {}: update it", version, newest)};
  std::vector<std::string_view> parts;
  for (std::string_view rest = content.substr(kPartsAt); !rest.empty();) {
    if (rest.size() < sizeof(std::uint64_t) || parts.size() == kPartsMax) return damaged_file();
    const auto length = value_at<std::uint64_t>(rest, 0);
    rest.remove_prefix(sizeof(length));
    if (length > rest.size()) return damaged_file();
    parts.push_back(rest.substr(0, length));
    rest.remove_prefix(length);
  }
  if (parts.empty()) return damaged_file();
  return parts;
}

}  // namespace

std::string encode_public_file(const PublicModel& model) {
  const std::string circuit = twoparty::encode_circuit(model.circuit);
  std::vector<std::string_view> parts{circuit, model.stand_in, model.head};
  parts.insert(parts.end(), model.approximations.begin(), model.approximations.end());
  if (!model.scales) return pack_parts(kPublicMagic, kFirstVersion, model.id, parts);
  const std::string scales = twoparty::encode_scales(*model.scales);
  parts.push_back(scales);
  return pack_parts(kPublicMagic, kScalesVersion, model.id, parts);
}

std::string encode_weights_file(const ServerModel& model) {
  const std::string circuit = twoparty::encode_circuit(model.circuit);
  std::vector<std::string_view> parts{circuit};
  for (const twoparty::Words& words : model.weights.of_gate) parts.push_back(raw_view(words.data(), words.size()));
  return pack_parts(kWeightsMagic, kFirstVersion, model.id, parts);
}

Result<PublicModel> decode_public_file(std::string_view bytes) {
  TIDELINE_TRY(std::vector<std::string_view> parts, unpack_parts(bytes, kPublicMagic, kScalesVersion));
  const bool has_scales = value_at<std::uint32_t>(bytes, kVersionAt) == kScalesVersion;
  if (parts.size() < kFixedPublicParts + (has_scales ? 1 : 0)) return damaged_file();
  PublicModel model;
  model.id = hash_at(bytes, kIdAt);
  TIDELINE_TRY(model.circuit, twoparty::decode_circuit(parts[0]));
  if (has_scales) {
    TIDELINE_TRY(model.scales, twoparty::decode_scales(parts.back(), model.circuit));
    parts.pop_back();
  }
  model.stand_in = parts[1];
  model.head = parts[2];
  for (std::size_t i = kFixedPublicParts; i < parts.size(); ++i)
    model.approximations.push_back(printable(parts[i], kApproximationBytesMax));
  return model;
}

Result<ServerModel> decode_weights_file(std::string_view bytes) {
  TIDELINE_TRY(const std::vector<std::string_view> parts, unpack_parts(bytes, kWeightsMagic, kFirstVersion));
  ServerModel model;
  model.id = hash_at(bytes, kIdAt);
  TIDELINE_TRY(model.circuit, twoparty::decode_circuit(parts[0]));
  if (parts.size() != model.circuit.gates.size() + 1) return damaged_file();
  for (std::size_t i = 1; i < parts.size(); ++i) {
    if (parts[i].size() % sizeof(twoparty::Word) != 0) return damaged_file();
    twoparty::Words& words = model.weights.of_gate.emplace_back(parts[i].size() / sizeof(twoparty::Word));
    std::ranges::copy(parts[i], reinterpret_cast<char*>(words.data()));
  }
  return model;
}

std::optional<PrivateFileHeader> peek_private_file(const std::string& path) {
  // A pipe can be read only once.
  if (std::error_code ignored; !std::filesystem::is_regular_file(path, ignored)) return std::nullopt;
  std::string header(kPartsAt, '\0');
  if (!std::ifstream(path, std::ios::binary).read(header.data(), kPartsAt)) return std::nullopt;
  if (header.starts_with(kPublicMagic)) return PrivateFileHeader{PrivateFileKind::kPublic, hash_at(header, kIdAt)};
  if (header.starts_with(kWeightsMagic)) return PrivateFileHeader{PrivateFileKind::kWeights, hash_at(header, kIdAt)};
  return std::nullopt;
}

}  // namespace tideline
