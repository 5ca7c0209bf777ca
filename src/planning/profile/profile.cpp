#include "planning/profile/profile.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/check.h"
#include "core/base/frozen_costs.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "planning/profile/gates.h"
#include "planning/profile/read_list.h"

namespace tideline {
namespace {

constexpr int kVersion = 1;
constexpr double kInfinite = std::numeric_limits<double>::infinity();

// As long as any list of a profile; with `null_is_infinite`, null is one too.
Result<std::vector<double>> read_numbers(JsonMap& map, std::string_view key, double max, bool null_is_infinite = false) {
  TIDELINE_TRY(const nlohmann::json* list, map.array(key));
  if (list->size() > limits::kOpsMax + 1) return map.error(key, "has too many elements");
  std::vector<double> numbers;
  numbers.reserve(list->size());
  for (const nlohmann::json& number : *list) {
    if (null_is_infinite && number.is_null()) {
      numbers.push_back(kInfinite);
      continue;
    }
    const double value = number.is_number() ? number.get<double>() : -1;
    if (!(value >= 0 && value <= max)) return map.error(key, fmt::format("must be numbers of 0 to {:g}", max));
    numbers.push_back(value);
  }
  return numbers;
}

// extent, stride, padding, read, made, wider
constexpr std::size_t kReachNumbers = 6;
constexpr std::array<const char*, 2> kReachKeys{"reach_rows", "reach_columns"};

Result<BlockReach> read_reach(JsonMap& map, const char* key) {
  TIDELINE_TRY(const std::vector<double> numbers, read_numbers(map, key, limits::kImageSideMax));
  const bool is_whole = numbers.size() == kReachNumbers &&
                        std::all_of(numbers.begin(), numbers.end() - 1, [](double n) { return n == std::floor(n); });
  if (!is_whole || std::min({numbers[0], numbers[1], numbers[3], numbers[4]}) < 1)
    return map.error(key, "must be extent, stride, padding, points read and points produced, and by how much its ops are wider");
  const auto whole = [&](std::size_t i) { return static_cast<std::int64_t>(numbers[i]); };
  return BlockReach{
      .extent = whole(0), .stride = whole(1), .padding = whole(2), .read = whole(3), .made = whole(4), .wider = numbers[5]};
}

Result<BlockDense> read_dense(JsonMap& map) {
  constexpr double kSizeMax = 1U << 31U;
  TIDELINE_TRY(const std::vector<double> sizes, read_numbers(map, "dense", kSizeMax));
  if (sizes.size() != 3 || !std::ranges::all_of(sizes, [](double size) { return size >= 1 && size == std::floor(size); }) ||
      sizes[0] * (sizes[1] + sizes[2]) + sizes[1] * sizes[2] > kSizeMax * 16)
    return map.error("dense", "must be the batch size and the numbers of inputs and outputs of a layer");
  return BlockDense{static_cast<std::int64_t>(sizes[0]), static_cast<std::int64_t>(sizes[1]),
                    static_cast<std::int64_t>(sizes[2])};
}

Result<BlockProfile> read_block(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  BlockProfile block;
  TIDELINE_TRY(block.name, map.text("name"));
  TIDELINE_TRY(const double time, map.number("time_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  TIDELINE_TRY(const double spread, map.number("spread_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  TIDELINE_TRY(const std::int64_t parameters, map.integer("parameter_bytes", 0, limits::kProfileBytesMax));
  TIDELINE_TRY(const std::int64_t activations, map.integer("activation_bytes", 0, limits::kProfileBytesMax));
  if (map.has("op_shares")) {
    TIDELINE_TRY(block.op_shares, read_numbers(map, "op_shares", 1));
  }
  if (map.has(kReachKeys[0]) || map.has(kReachKeys[1]))
    for (const char* key : kReachKeys) {
      TIDELINE_TRY(const BlockReach reach, read_reach(map, key));
      block.reach.push_back(reach);
    }
  if (map.has("dense")) {
    TIDELINE_TRY(block.dense, read_dense(map));
  }
  TIDELINE_CHECK_OK(map.finish());
  block.time = Millis(time);
  block.spread = Millis(spread);
  block.parameter_bytes = static_cast<Bytes>(parameters);
  block.activation_bytes = static_cast<Bytes>(activations);
  return block;
}

Result<CutProfile> read_cut(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  TIDELINE_TRY(const std::int64_t bytes, map.integer("bytes", 0, limits::kProfileBytesMax));
  TIDELINE_TRY(const double start, map.number("start_ms", {.min = -limits::kProfileMillisMax, .max = limits::kProfileMillisMax}));
  TIDELINE_TRY(const double end, map.number("end_ms", {.min = -limits::kProfileMillisMax, .max = limits::kProfileMillisMax}));
  TIDELINE_CHECK_OK(map.finish());
  return CutProfile{.bytes = static_cast<Bytes>(bytes), .start = Millis(start), .end = Millis(end)};
}

Result<SizeProfile> read_size(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  TIDELINE_TRY(const std::int64_t bytes, map.integer("input_bytes", 1, limits::kProfileBytesMax));
  TIDELINE_TRY(const std::vector<double> times, map.numbers("blocks_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  TIDELINE_CHECK_OK(map.finish());
  return SizeProfile{static_cast<Bytes>(bytes), std::vector<Millis>(times.begin(), times.end())};
}

Result<PowerProfile> read_power(const nlohmann::json& json, const std::string& file, const std::string& path) {
  constexpr NumberRange kWatts{.min = 0, .max = limits::kClusterWattsMax};
  JsonMap map(json, file, path);
  PowerProfile power;
  TIDELINE_TRY(power.method, map.text("method"));
  TIDELINE_TRY(power.idle_w, map.number("idle_w", kWatts));
  TIDELINE_TRY(power.compute_w, map.number("compute_w", kWatts));
  TIDELINE_TRY(const double time, map.number("time_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  TIDELINE_CHECK_OK(map.finish());
  power.time = Millis(time);
  return power;
}

Result<CoreSpeeds> read_speeds(JsonMap map) {
  constexpr NumberRange kFactor{.min = 1 / CoreSpeeds::kFactorMax, .max = CoreSpeeds::kFactorMax};
  TIDELINE_TRY(const std::int64_t cores, map.integer("cores", 1, limits::kEngineThreadsMax));
  CoreSpeeds speeds{.cores = static_cast<int>(cores)};
  TIDELINE_TRY(speeds.lone, map.number("lone", kFactor));
  TIDELINE_TRY(speeds.busy, map.number("busy", kFactor));
  TIDELINE_TRY(speeds.is_provisional, map.boolean_or("provisional", false));
  TIDELINE_CHECK_OK(map.finish());
  return speeds;
}

Result<Prediction> read_prediction(const nlohmann::json& json, const std::string& file, const std::string& path) {
  constexpr NumberRange kError{.min = 0, .max = limits::kPredictionErrorMax};
  JsonMap map(json, file, path);
  Prediction prediction;
  TIDELINE_TRY(prediction.by, map.text("by"));
  TIDELINE_TRY(prediction.calibrated, map.text("calibrated"));
  TIDELINE_TRY(prediction.fused_on, map.text("fused_on"));
  TIDELINE_TRY(prediction.expected_error, map.number("expected_error", kError));
  TIDELINE_TRY(prediction.expected_error_p90, map.number("expected_error_p90", kError));
  TIDELINE_TRY(prediction.unknown_share, map.number("unknown_share", {.min = 0, .max = 1}));
  TIDELINE_CHECK_OK(map.finish());
  return prediction;
}

Result<Sha256> read_hash(JsonMap& map, std::string_view key) {
  TIDELINE_TRY(const std::string hex, map.text(key));
  const auto hash = parse_sha256(hex);
  if (!hash) return map.error(key, "must be a SHA-256 of 64 hexadecimal digits");
  return *hash;
}

Result<CodecProfile> read_codec(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  CodecProfile codec;
  TIDELINE_TRY(codec.name, map.text("name"));
  if (codec.name.empty() || codec.name.size() > limits::kCodecNameBytesMax)
    return map.error("name", fmt::format("must have 1 to {} characters", limits::kCodecNameBytesMax));
  TIDELINE_TRY(const std::vector<double> bytes, read_numbers(map, "bytes", static_cast<double>(limits::kProfileBytesMax)));
  TIDELINE_TRY(const std::vector<double> encode, read_numbers(map, "encode_ms", limits::kProfileMillisMax));
  TIDELINE_TRY(const std::vector<double> decode, read_numbers(map, "decode_ms", limits::kProfileMillisMax));
  TIDELINE_TRY(codec.max_abs_error, read_numbers(map, "max_abs_error", std::numeric_limits<double>::max(), true));
  TIDELINE_TRY(codec.max_rel_error, read_numbers(map, "max_rel_error", std::numeric_limits<double>::max(), true));
  TIDELINE_TRY(codec.rms_rel_error, read_numbers(map, "rms_rel_error", std::numeric_limits<double>::max(), true));
  if (map.has("top1_agreement")) {
    TIDELINE_TRY(codec.top1_agreement, read_numbers(map, "top1_agreement", 1));
  }
  for (const double value : bytes) codec.bytes.push_back(static_cast<Bytes>(value));
  for (const double value : encode) codec.encode.emplace_back(value);
  for (const double value : decode) codec.decode.emplace_back(value);
  TIDELINE_CHECK_OK(map.finish());
  return codec;
}

Status check_codecs(JsonMap& map, const std::vector<CodecProfile>& codecs, std::size_t cuts) {
  for (std::size_t i = 0; i < codecs.size(); ++i) {
    const CodecProfile& codec = codecs[i];
    if (codec.bytes.size() != cuts || codec.encode.size() != cuts || codec.decode.size() != cuts ||
        codec.max_abs_error.size() != cuts || codec.max_rel_error.size() != cuts || codec.rms_rel_error.size() != cuts ||
        (!codec.top1_agreement.empty() && codec.top1_agreement.size() != cuts))
      return map.error("codecs", fmt::format("must have one value for each of the {} cuts in every list of '{}'", cuts,
                                             printable(codec.name)));
    for (std::size_t k = 0; k < i; ++k)
      if (codecs[k].name == codec.name) return map.error("codecs", fmt::format("has '{}' twice", printable(codec.name)));
  }
  return {};
}

// Above 0: nobody plans for an answer that is never right.
Result<double> read_accuracy(JsonMap& map) { return map.number("accuracy", {.min = 0, .max = 1, .min_is_excluded = true}); }

Result<ExitProfile> read_exit(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  ExitProfile exit;
  TIDELINE_TRY(exit.output, map.text("output"));
  if (exit.output.empty() || exit.output.size() > limits::kNameBytesMax) return map.error("output", "is missing or too long");
  TIDELINE_TRY(exit.accuracy, read_accuracy(map));
  TIDELINE_TRY(const std::int64_t after, map.integer("after", 0, static_cast<std::int64_t>(limits::kOpsMax)));
  exit.after = static_cast<std::uint32_t>(after);
  TIDELINE_TRY(exit.chain_sha256, read_hash(map, "chain_sha256"));
  TIDELINE_TRY(exit.structure_sha256, read_hash(map, "structure_sha256"));
  TIDELINE_TRY(const double whole, map.number("whole_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  exit.whole = Millis(whole);
  TIDELINE_CHECK_OK(read_list(map, "blocks", exit.blocks, read_block));
  TIDELINE_CHECK_OK(read_list(map, "cuts", exit.cuts, read_cut));
  if (map.has("codecs")) TIDELINE_CHECK_OK(read_list(map, "codecs", exit.codecs, read_codec, limits::kCodecsMax));
  TIDELINE_CHECK_OK(map.finish());
  if (exit.cuts.size() != exit.blocks.size() + 1)
    return map.error(
        "cuts", fmt::format("must have one element more than blocks ({}), not {}", exit.blocks.size() + 1, exit.cuts.size()));
  if (exit.after == 0 && exit.blocks.empty()) return map.error("blocks", "must not be empty when no block comes before");
  TIDELINE_CHECK_OK(check_codecs(map, exit.codecs, exit.after + exit.cuts.size()));
  return exit;
}

Status check_exits(JsonMap& map, const Profile& profile) {
  for (std::size_t i = 0; i < profile.exits.size(); ++i) {
    const ExitProfile& exit = profile.exits[i];
    if (exit.after > profile.blocks.size())
      return map.error("exits", fmt::format("'{}' is after {} blocks, and the model has {}", printable(exit.output), exit.after,
                                            profile.blocks.size()));
    for (std::size_t k = 0; k < i; ++k)
      if (profile.exits[k].output == exit.output)
        return map.error("exits", fmt::format("has '{}' twice", printable(exit.output)));
  }
  return {};
}

// JSON has no infinity.
nlohmann::ordered_json errors_json(const std::vector<double>& errors) {
  auto list = nlohmann::ordered_json::array();
  for (const double error : errors)
    list.push_back(std::isfinite(error) ? nlohmann::ordered_json(error) : nlohmann::ordered_json(nullptr));
  return list;
}

std::vector<double> counts(const std::vector<Millis>& times) {
  std::vector<double> numbers;
  for (const Millis time : times) numbers.push_back(time.count());
  return numbers;
}

void scale(double factor, std::vector<BlockProfile>& blocks, std::vector<CutProfile>& cuts, std::vector<CodecProfile>& codecs) {
  for (BlockProfile& block : blocks) {
    block.time *= factor;
    block.spread *= factor;
  }
  for (CutProfile& cut : cuts) {
    cut.start *= factor;
    cut.end *= factor;
  }
  for (CodecProfile& codec : codecs) {
    for (Millis& time : codec.encode) time *= factor;
    for (Millis& time : codec.decode) time *= factor;
  }
}

nlohmann::ordered_json blocks_json(const std::vector<BlockProfile>& blocks) {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const BlockProfile& block : blocks) {
    list.push_back({{"name", block.name},
                    {"time_ms", block.time.count()},
                    {"spread_ms", block.spread.count()},
                    {"parameter_bytes", block.parameter_bytes},
                    {"activation_bytes", block.activation_bytes}});
    if (!block.op_shares.empty()) list.back()["op_shares"] = block.op_shares;
    if (block.dense) list.back()["dense"] = {block.dense->batch, block.dense->inputs, block.dense->outputs};
    for (std::size_t side = 0; side < block.reach.size(); ++side) {
      const BlockReach& reach = block.reach[side];
      list.back()[kReachKeys.at(side)] = {reach.extent, reach.stride, reach.padding, reach.read, reach.made, reach.wider};
    }
  }
  return list;
}

nlohmann::ordered_json cuts_json(const std::vector<CutProfile>& cuts) {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const CutProfile& cut : cuts)
    list.push_back({{"bytes", cut.bytes}, {"start_ms", cut.start.count()}, {"end_ms", cut.end.count()}});
  return list;
}

// Nothing without codecs.
void put_codecs(const std::vector<CodecProfile>& codecs, nlohmann::ordered_json& json) {
  for (const CodecProfile& codec : codecs) {
    nlohmann::ordered_json entry{{"name", codec.name},
                                 {"bytes", codec.bytes},
                                 {"encode_ms", counts(codec.encode)},
                                 {"decode_ms", counts(codec.decode)},
                                 {"max_abs_error", errors_json(codec.max_abs_error)},
                                 {"max_rel_error", errors_json(codec.max_rel_error)},
                                 {"rms_rel_error", errors_json(codec.rms_rel_error)}};
    if (!codec.top1_agreement.empty()) entry["top1_agreement"] = codec.top1_agreement;
    json["codecs"].push_back(std::move(entry));
  }
}

}  // namespace

const CodecProfile* codec_profile(const Profile& profile, std::string_view codec) {
  for (const CodecProfile& known : profile.codecs)
    if (known.name == codec) return &known;
  return nullptr;
}

Result<Profile> at_exit(const Profile& profile, std::string_view output) {
  std::vector<std::string_view> names;
  for (const ExitProfile& exit : profile.exits) {
    names.push_back(exit.output);
    if (exit.output != output) continue;
    Profile result = profile;
    result.exits.clear();
    result.variants.clear();
    std::erase_if(result.gates, [&](const GateProfile& gate) { return gate.exit == output || gate.after > exit.after; });
    result.exit = exit.output;
    result.accuracy = exit.accuracy;
    result.chain_sha256 = exit.chain_sha256;
    result.structure_sha256 = exit.structure_sha256;
    result.blocks.resize(exit.after);
    result.blocks.insert(result.blocks.end(), exit.blocks.begin(), exit.blocks.end());
    result.cuts.resize(exit.after);
    result.cuts.insert(result.cuts.end(), exit.cuts.begin(), exit.cuts.end());
    result.codecs = exit.codecs;
    result.whole = exit.whole;
    result.whole_wall = Millis(0);
    return result;
  }
  return Error{ErrorCode::kNotFound,
               fmt::format("the profile has no exit '{}'; {}", printable(output),
                           names.empty() ? "it has none: measure again with a model.yaml that names exits"
                                         : "it has " + printable(fmt::format("{}", fmt::join(names, ", ")), 400))};
}

Millis segment_time(const Profile& profile, std::uint32_t first_block, std::uint32_t last_block) {
  TIDELINE_CHECK(first_block <= last_block && last_block < profile.blocks.size());
  TIDELINE_CHECK(profile.cuts.size() == profile.blocks.size() + 1);
  Millis time = profile.segment_overhead + profile.cuts[first_block].start + profile.cuts[last_block + 1].end;
  for (std::uint32_t k = first_block; k <= last_block; ++k) time += profile.blocks[k].time;
  if (!profile.gates.empty()) time += time_of_gates(profile, first_block, last_block);
  return std::max(time, Millis(0));
}

void raise_short_segments(Profile& profile) {
  // Above what rounding takes away when the same numbers are added in another order.
  const Millis least = 1e-9 * profile.whole;
  const std::size_t blocks = profile.blocks.size();
  std::vector<Millis> before(blocks + 1);
  for (std::size_t k = 0; k < blocks; ++k) before[k + 1] = before[k] + profile.blocks[k].time;
  const auto time = [&](std::size_t first, std::size_t end) {
    return profile.segment_overhead + profile.cuts[first].start + (before[end] - before[first]) + profile.cuts[end].end;
  };
  // Those that stop at the model's end, then for each other end the shortest.
  for (std::size_t first = 1; first < blocks; ++first)
    if (const Millis now = time(first, blocks); now < Millis(0)) profile.cuts[first].start += least - now;
  std::size_t shortest = 0;
  for (std::size_t end = 1; end < blocks; ++end) {
    if (time(end - 1, end) < time(shortest, end)) shortest = end - 1;
    if (const Millis now = time(shortest, end); now < Millis(0)) profile.cuts[end].end += least - now;
  }
}

Bytes segment_memory_bytes(const Profile& profile, std::uint32_t first_block, std::uint32_t last_block) {
  TIDELINE_CHECK(first_block <= last_block && last_block < profile.blocks.size());
  Bytes parameters = 0;
  Bytes activations = 0;
  for (std::uint32_t k = first_block; k <= last_block; ++k) {
    parameters += profile.blocks[k].parameter_bytes;
    activations = std::max(activations, profile.blocks[k].activation_bytes);
    parameters += gate_memory_bytes(profile, k);
  }
  return parameters + activations;
}

Profile scaled(Profile profile, double factor) {
  TIDELINE_CHECK(factor > 0);
  scale(factor, profile.blocks, profile.cuts, profile.codecs);
  for (ExitProfile& exit : profile.exits) {
    scale(factor, exit.blocks, exit.cuts, exit.codecs);
    exit.whole *= factor;
  }
  for (GateProfile& gate : profile.gates) gate.head *= factor;
  for (Profile& variant : profile.variants) variant = scaled(std::move(variant), factor);
  for (SizeProfile& size : profile.sizes)
    for (Millis& time : size.blocks) time *= factor;
  profile.segment_overhead *= factor;
  profile.whole *= factor;
  profile.whole_spread *= factor;
  return profile;
}

namespace {

nlohmann::ordered_json profile_json(const Profile& profile) {
  nlohmann::ordered_json json{{"tideline_profile", kVersion},
                              {"model_name", profile.model_name},
                              {"model_sha256", profile.model_sha256.hex()},
                              {"chain_sha256", profile.chain_sha256.hex()},
                              {"host", profile.host},
                              {"threads", profile.threads},
                              {"engine", profile.engine},
                              {"date", profile.date},
                              {"whole_ms", profile.whole.count()},
                              {"whole_spread_ms", profile.whole_spread.count()},
                              {"whole_memory_bytes", profile.whole_memory_bytes},
                              {"segment_overhead_ms", profile.segment_overhead.count()},
                              {"blocks", blocks_json(profile.blocks)},
                              {"cuts", cuts_json(profile.cuts)}};
  // Optional keys, which a stored profile may lack.
  if (profile.structure_sha256 != Sha256{}) json["structure_sha256"] = profile.structure_sha256.hex();
  if (profile.whole_wall > Millis(0)) json["whole_wall_ms"] = profile.whole_wall.count();
  if (!profile.made_up_inputs.empty()) json["made_up_inputs"] = profile.made_up_inputs;
  if (profile.is_short) json["short"] = true;
  if (profile.noise_cut > 0) {
    json["noise_cut"] = profile.noise_cut;
    json["noise"] = profile.noise;
  }
  put_codecs(profile.codecs, json);
  for (const SizeProfile& size : profile.sizes) {
    nlohmann::ordered_json entry{{"input_bytes", size.input_bytes}};
    for (const Millis time : size.blocks) entry["blocks_ms"].push_back(time.count());
    json["sizes"].push_back(std::move(entry));
  }
  if (profile.workers) json["workers"] = *profile.workers;
  if (const auto& speeds = profile.speeds)
    json["speeds"] = {
        {"cores", speeds->cores}, {"lone", speeds->lone}, {"busy", speeds->busy}, {"provisional", speeds->is_provisional}};
  if (profile.accuracy != 1) json["accuracy"] = profile.accuracy;
  for (const ExitProfile& exit : profile.exits) {
    nlohmann::ordered_json entry{{"output", exit.output},
                                 {"accuracy", exit.accuracy},
                                 {"after", exit.after},
                                 {"chain_sha256", exit.chain_sha256.hex()},
                                 {"structure_sha256", exit.structure_sha256.hex()},
                                 {"whole_ms", exit.whole.count()},
                                 {"blocks", blocks_json(exit.blocks)},
                                 {"cuts", cuts_json(exit.cuts)}};
    put_codecs(exit.codecs, entry);
    json["exits"].push_back(std::move(entry));
  }
  if (profile.power)
    json["power"] = {{"method", profile.power->method},
                     {"idle_w", profile.power->idle_w},
                     {"compute_w", profile.power->compute_w},
                     {"time_ms", profile.power->time.count()}};
  if (profile.prediction)
    json["predicted"] = {{"by", profile.prediction->by},
                         {"calibrated", profile.prediction->calibrated},
                         {"fused_on", profile.prediction->fused_on},
                         {"expected_error", profile.prediction->expected_error},
                         {"expected_error_p90", profile.prediction->expected_error_p90},
                         {"unknown_share", profile.prediction->unknown_share}};
  for (const Profile& variant : profile.variants)
    json["variants"].push_back({{"name", variant.variant}, {"profile", profile_json(variant)}});
  return json;
}

Result<Profile> read_whole_profile(JsonMap map, bool is_variant);

Result<Profile> read_variant_profile(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  TIDELINE_TRY(std::string name, map.text("name"));
  if (!is_name(name)) return map.error("name", fmt::format("must be {}", kNameRule));
  TIDELINE_TRY(const nlohmann::json* own, map.object("profile"));
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(Profile profile, read_whole_profile(JsonMap(*own, file, map.path_of("profile")), true));
  profile.variant = std::move(name);
  return profile;
}

Result<Profile> read_whole_profile(JsonMap map, bool is_variant) {
  TIDELINE_TRY(const std::int64_t version, map.integer("tideline_profile", 0, 1 << 30));
  if (version != kVersion) {
    return map.error("tideline_profile", "is version " + std::to_string(version) +
                                             ", this build reads version 1; measure again with: tideline profile");
  }
  Profile profile;
  TIDELINE_TRY(profile.model_name, map.text("model_name"));
  TIDELINE_TRY(profile.model_sha256, read_hash(map, "model_sha256"));
  TIDELINE_TRY(profile.chain_sha256, read_hash(map, "chain_sha256"));
  TIDELINE_TRY(profile.host, map.text("host"));
  TIDELINE_TRY(const std::int64_t threads, map.integer("threads", 1, limits::kEngineThreadsMax));
  TIDELINE_TRY(profile.engine, map.text("engine"));
  TIDELINE_TRY(profile.date, map.text("date"));
  TIDELINE_TRY(const double whole, map.number("whole_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  TIDELINE_TRY(const double whole_spread, map.number("whole_spread_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  TIDELINE_TRY(const std::int64_t memory, map.integer("whole_memory_bytes", 0, limits::kProfileBytesMax));
  TIDELINE_TRY(const double overhead, map.number("segment_overhead_ms", {.min = 0, .max = limits::kProfileMillisMax}));
  if (map.has("structure_sha256")) {
    TIDELINE_TRY(profile.structure_sha256, read_hash(map, "structure_sha256"));
  }
  if (map.has("workers")) {
    TIDELINE_TRY(const std::int64_t workers, map.integer("workers", 1, limits::kEngineThreadsMax));
    profile.workers = static_cast<int>(workers);
  }
  if (map.has("speeds")) {
    TIDELINE_TRY(const nlohmann::json* speeds, map.object("speeds"));
    TIDELINE_TRY(profile.speeds, read_speeds(JsonMap(*speeds, map.file(), map.path_of("speeds"))));
  }
  if (map.has("whole_wall_ms")) {
    TIDELINE_TRY(const double wall, map.number("whole_wall_ms", {.min = 0, .max = limits::kProfileMillisMax}));
    profile.whole_wall = Millis(wall);
  }
  if (map.has("made_up_inputs")) {
    TIDELINE_TRY(const nlohmann::json* names, map.array("made_up_inputs"));
    for (const nlohmann::json& input : *names) {
      if (!input.is_string() || profile.made_up_inputs.size() >= limits::kFrameTensorsMax)
        return map.error("made_up_inputs", "must be names of inputs");
      profile.made_up_inputs.push_back(input.get<std::string>());
    }
  }
  TIDELINE_TRY(profile.is_short, map.boolean_or("short", false));
  if (map.has("power")) {
    TIDELINE_TRY(const nlohmann::json* power, map.object("power"));
    TIDELINE_TRY(profile.power, read_power(*power, map.file(), map.path_of("power")));
  }
  if (map.has("predicted")) {
    TIDELINE_TRY(const nlohmann::json* predicted, map.object("predicted"));
    TIDELINE_TRY(profile.prediction, read_prediction(*predicted, map.file(), map.path_of("predicted")));
  }
  TIDELINE_CHECK_OK(read_list(map, "blocks", profile.blocks, read_block));
  TIDELINE_CHECK_OK(read_list(map, "cuts", profile.cuts, read_cut));
  if (map.has("sizes")) TIDELINE_CHECK_OK(read_list(map, "sizes", profile.sizes, read_size));
  for (const SizeProfile& size : profile.sizes)
    if (size.blocks.size() != profile.blocks.size()) return map.error("sizes", "must have one time for each block");
  TIDELINE_TRY(const std::int64_t noise_cut, map.integer_or("noise_cut", 0, 0, std::ssize(profile.blocks)));
  profile.noise_cut = static_cast<std::uint32_t>(noise_cut);
  if (noise_cut > 0) {
    TIDELINE_TRY(profile.noise, map.text("noise"));
  }
  if (map.has("codecs")) TIDELINE_CHECK_OK(read_list(map, "codecs", profile.codecs, read_codec, limits::kCodecsMax));
  if (map.has("accuracy")) {
    TIDELINE_TRY(profile.accuracy, read_accuracy(map));
  }
  if (!is_variant && map.has("exits")) TIDELINE_CHECK_OK(read_list(map, "exits", profile.exits, read_exit, limits::kExitsMax));
  if (!is_variant && map.has("variants"))
    TIDELINE_CHECK_OK(read_list(map, "variants", profile.variants, read_variant_profile, limits::kExitsMax));
  for (const Profile& variant : profile.variants)
    if (std::ranges::count(profile.variants, variant.variant, &Profile::variant) > 1)
      return map.error("variants", fmt::format("has '{}' twice", variant.variant));
  TIDELINE_CHECK_OK(map.finish());
  if (profile.blocks.empty()) return map.error("blocks", "must not be empty");
  if (profile.cuts.size() != profile.blocks.size() + 1) {
    return map.error("cuts", "must have one element more than blocks (" + std::to_string(profile.blocks.size() + 1) + "), not " +
                                 std::to_string(profile.cuts.size()));
  }
  TIDELINE_CHECK_OK(check_codecs(map, profile.codecs, profile.cuts.size()));
  TIDELINE_CHECK_OK(check_exits(map, profile));
  profile.threads = static_cast<int>(threads);
  profile.whole = Millis(whole);
  profile.whole_spread = Millis(whole_spread);
  profile.whole_memory_bytes = static_cast<Bytes>(memory);
  profile.segment_overhead = Millis(overhead);
  raise_short_segments(profile);
  return profile;
}

}  // namespace

std::string write_profile(const Profile& profile) {
  return profile_json(profile).dump(1, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
}

Result<Profile> parse_profile(std::string_view text, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(text, name));
  TIDELINE_TRY(Profile profile, read_whole_profile(JsonMap(document, std::string(name), ""), false));
  TIDELINE_CHECK_OK(check_host_of_costs(profile.host, name));
  return profile;
}

}  // namespace tideline
