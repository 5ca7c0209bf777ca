#include "planning/choose/image_cost.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "core/base/frozen_costs.h"
#include "core/platform/host.h"
#include "models/input/input_steps.h"
#include "models/load/sample_picture.h"
#include "models/model/segment.h"

namespace tideline {
namespace {

// Blocks that depend on the image: decode and resize.
constexpr std::uint32_t kImageBlocks = 2;
constexpr int kImageRuns = 4;

Bytes scaled_bytes(Bytes bytes, double factor) { return static_cast<Bytes>(std::ceil(static_cast<double>(bytes) * factor)); }

void scale_cut(std::vector<CodecProfile>& codecs, std::size_t cut, double factor) {
  for (CodecProfile& codec : codecs) {
    codec.bytes[cut] = scaled_bytes(codec.bytes[cut], factor);
    codec.encode[cut] *= factor;
    codec.decode[cut] *= factor;
  }
}

}  // namespace

bool has_image_steps(const Chain& chain) { return picture_tensor(chain) && chain.input->batch == 1 && !chain.input->follow; }

Result<ImageCost> image_cost(const LoadedModel& loaded, std::span<const std::byte> file) {
  const TensorSpec spec{"", DType::kUint8, {static_cast<std::int64_t>(file.size())}};
  TIDELINE_TRY(const Tensor pixels, run_input_step(InputStep::kDecode, *loaded.chain.input, {&spec, file}));
  ImageCost cost{
      .time = Millis(std::numeric_limits<double>::infinity()), .file_bytes = file.size(), .pixel_bytes = pixels.data.size()};
  if (costs_are_frozen()) {
    cost.time = nominal_coding_time(cost.file_bytes + 2 * cost.pixel_bytes + loaded.chain.cuts[kImageBlocks].bytes);
    return cost;
  }
  // As one segment, which is how nodes run them.
  TIDELINE_TRY(const Segment segment, extract_segment(loaded.model, loaded.chain, 0, kImageBlocks - 1));
  TIDELINE_TRY(const auto session, loaded.engine->load(segment.bytes, {}));
  const std::vector<TensorView> inputs{{&spec, file}};
  std::vector<RunOutput> outputs(session->outputs().size());
  for (int run = 0; run < kImageRuns; ++run) {
    const Nanos start = thread_cpu_time();
    TIDELINE_CHECK_OK(session->run(inputs, outputs, {}));
    cost.time = std::min<Millis>(cost.time, thread_cpu_time() - start);
  }
  return cost;
}

Result<ImageCost> profiled_image_cost(const LoadedModel& loaded, const Profile& profile) {
  const Chain& chain = loaded.chain;
  const std::span<const std::byte> sample = loaded.sample[*picture_tensor(chain)].data.span();
  if (profile.cuts[1].bytes == chain.cuts[1].bytes) return image_cost(loaded, sample);
  // A profile has the bytes of its image, but not its proportions.
  constexpr double kAspect = 16.0 / 9, kSideMax = 4320;
  const Bytes other_inputs = chain.cuts[0].bytes - sample.size();
  const auto image_bytes = [&](std::size_t cut) { return std::max(profile.cuts[cut].bytes, other_inputs) - other_inputs; };
  const double pixels = static_cast<double>(image_bytes(1)) / static_cast<double>(chain.input->channel_count());
  const double height = std::clamp(std::sqrt(pixels / kAspect), 1.0, kSideMax);
  TIDELINE_TRY(const std::vector<std::byte> file,
               synthetic_jpeg(static_cast<std::uint32_t>(height * kAspect), static_cast<std::uint32_t>(height), image_bytes(0)));
  return image_cost(loaded, file);
}

Profile with_image(Profile profile, const ImageCost& profiled, const ImageCost& wanted) {
  const double factor = wanted.time / std::max(profiled.time, Millis(1e-6));
  const Millis before = segment_time(profile, 0, kImageBlocks - 1);
  for (std::uint32_t k = 0; k < kImageBlocks; ++k) {
    profile.blocks[k].time *= factor;
    profile.blocks[k].spread *= factor;
    profile.blocks[k].activation_bytes = wanted.pixel_bytes + (k == 0 ? wanted.file_bytes : profile.cuts[kImageBlocks].bytes);
  }
  profile.cuts[1].start *= factor;
  profile.cuts[1].end *= factor;
  const Millis added = segment_time(profile, 0, kImageBlocks - 1) - before;
  const auto add_to = [&](Millis& whole) { whole = std::max(whole + added, Millis(0)); };
  add_to(profile.whole);
  if (profile.whole_wall > Millis(0)) add_to(profile.whole_wall);
  for (ExitProfile& exit : profile.exits) add_to(exit.whole);
  for (std::size_t cut = 0; cut < kImageBlocks; ++cut) {
    Bytes& bytes = profile.cuts[cut].bytes;
    const Bytes others = bytes - std::min(bytes, cut == 0 ? profiled.file_bytes : profiled.pixel_bytes);
    const Bytes now = others + (cut == 0 ? wanted.file_bytes : wanted.pixel_bytes);
    const double growth = static_cast<double>(now) / static_cast<double>(std::max<Bytes>(bytes, 1));
    bytes = now;
    scale_cut(profile.codecs, cut, growth);
    for (ExitProfile& exit : profile.exits) scale_cut(exit.codecs, cut, growth);
  }
  raise_short_segments(profile);
  return profile;
}

}  // namespace tideline
