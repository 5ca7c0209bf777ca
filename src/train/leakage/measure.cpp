#include "train/leakage/measure.h"

#include <algorithm>
#include <array>
#include <set>

#include <fmt/format.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "models/load/configured.h"
#include "models/load/real_inputs.h"
#include "models/load/sample_picture.h"
#include "train/leakage/features.h"

namespace tideline::train::leakage {
namespace {

// Below it a decoder is often limited by its data, and not by the cut.
constexpr std::size_t kFewImages = 1000;

Result<LoadedModel> load_for_images(const Request& request, const Control& control) {
  ModelArguments arguments = request.model;
  arguments.needs_labels = false;
  TIDELINE_TRY(const Configured configured, configure(arguments));
  const auto folder = image_folder(request.data);
  if (folder && configured.section && configured.section->follow) {
    std::string ignored;
    TIDELINE_TRY(const std::vector<std::string> files, image_files(*folder, ignored));
    arguments.input = *folder + "/" + files.front();
  }
  return load_camera_model(arguments, control);
}

// Such a block hides nothing, though a decoder that has lost the map's shape would find less behind it.
bool only_rearranges(const LoadedModel& loaded, std::uint32_t block) {
  constexpr std::array<std::string_view, 9> kTypes{"Flatten",  "Reshape", "Transpose",    "Squeeze",     "Unsqueeze",
                                                   "Identity", "Dropout", "SpaceToDepth", "DepthToSpace"};
  return std::ranges::all_of(loaded.chain.blocks[block].ops, [&](OpId id) {
    const Op& op = loaded.model.graph().op(id);
    return op.is_constant || std::ranges::count(kTypes, op.type) > 0;
  });
}

Result<std::uint32_t> cut_named(const Chain& chain, const std::string& text) {
  std::vector<std::string_view> names;
  for (std::uint32_t cut = chain.input_cut() + 1; cut <= chain.output_cut(); ++cut)
    if (text == std::to_string(cut)) return cut;
  for (std::uint32_t cut = chain.input_cut() + 1; cut <= chain.output_cut(); ++cut)
    if (text == names.emplace_back(chain.blocks[cut - 1].name)) return cut;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("--cuts: expected a cut from {} to {} or the layer before it, found '{}'{}", chain.input_cut() + 1,
                           chain.output_cut(), printable(text), instead_of(text, names))};
}

Result<std::set<std::uint32_t>> chosen_cuts(const Request& request, const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  std::set<std::uint32_t> chosen;
  for (const std::string& text : request.cuts) {
    TIDELINE_TRY(std::uint32_t cut, cut_named(chain, text));
    while (cut > chain.input_cut() && only_rearranges(loaded, cut - 1)) --cut;
    if (cut > chain.input_cut()) chosen.insert(cut);
  }
  if (!request.cuts.empty()) return chosen;
  std::vector<std::uint32_t> all;
  for (std::uint32_t cut = chain.input_cut() + 1; cut <= chain.output_cut(); ++cut)
    if (!only_rearranges(loaded, cut - 1)) all.push_back(cut);
  const std::size_t count = std::min(all.size(), kDefaultCutsMax);
  for (std::size_t i = 1; i <= count; ++i) chosen.insert(all[i * all.size() / count - 1]);
  if (chain.noise_cut > 0) chosen.insert(chain.noise_cut);
  return chosen;
}

std::vector<CutResult> unmeasured_cuts(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  std::vector<CutResult> cuts;
  for (std::uint32_t cut = 0; cut < chain.cuts.size(); ++cut) {
    CutResult& result = cuts.emplace_back();
    result.cut = cut;
    // Before the resize step the size is that of each image.
    if (!chain.input || cut > static_cast<std::uint32_t>(InputStep::kResize)) result.bytes = chain.cuts[cut].bytes;
    if (cut > 0) result.after = chain.blocks[cut - 1].name;
    if (cut > chain.input_cut())
      result.unmeasured = cut > chain.output_cut()           ? "postprocessing"
                          : only_rearranges(loaded, cut - 1) ? "the same values"
                                                             : "not chosen";
  }
  return cuts;
}

// Of the rows for training and validation.
Rows known_targets(const Images& images, const CutFeatures& features) {
  Rows rows = Rows::zeros(features.row_split().known(), images.targets.width);
  for (std::size_t i = 0; i < rows.count; ++i)
    std::ranges::copy(images.targets.view().row(row_in(images.split, features.split, features.image_of(i))), rows.row(i).begin());
  return rows;
}

Rows shown_of(RowsView images) { return Rows::copy_of(images.rows(0, std::min(images.count, kShownImages))); }

Attempt blind_attempt(const Images& images) {
  const Split& split = images.split;
  const std::vector<float> mean = mean_image(images.targets.view().rows(0, split.train));
  Rows guesses = Rows::zeros(split.test, mean.size());
  for (std::size_t i = 0; i < guesses.count; ++i) std::ranges::copy(mean, guesses.row(i).begin());
  return {quality_of(images.targets.view().rows(split.known(), split.test), guesses.view(), mean, images.shape), "mean image",
          split, shown_of(guesses.view())};
}

Status attack_cut(CutFeatures features, const Chain& chain, const Images& images, const Request& request, const Control& control,
                  const OnAttack& on_attack, CutResult& result) {
  result.unmeasured = features.unmeasured;
  if (!features.unmeasured.empty()) return {};
  const Split& split = features.split;
  control.report({fmt::format("Training decoders for cut {}", features.cut), 0, 1});
  const std::vector<Planes> maps = standardise(features, chain, images.shape);
  const Rows known = known_targets(images, features);
  TIDELINE_TRY(const Reconstruction found, attack({features.row_split(), features.rows.view(), maps, known.view(), images.shape},
                                                  {.steps = request.steps, .seed = request.seed}, control));
  const RowsView originals = images.targets.view().rows(images.split.known(), split.test);
  result.attempt = Attempt{quality_of(originals, found.images.view(), found.mean, images.shape), found.decoder, split,
                           shown_of(found.images.view())};
  return on_attack ? on_attack(result, images.shape, originals, found.images.view()) : Status();
}

void add_notes(const LoadedModel& loaded, const Images& images, std::vector<std::string>& notes) {
  if (images.split.all() < kFewImages)
    notes.push_back(fmt::format("with only {} images the decoders of deep cuts are weak; an attacker with more will find more",
                                images.split.all()));
  if (!loaded.width_note.empty()) notes.push_back(loaded.width_note);
  if (const Chain& chain = loaded.chain; chain.noise)
    notes.push_back(
        fmt::format("cut {} has {}. The figures are those of one request per image; the mean of many requests that "
                    "show the same scene can reveal as much as cut {}",
                    chain.noise_cut, describe(*chain.noise), chain.noise_cut - 1));
  for (const TensorSpec& spec : loaded.chain.cuts[loaded.chain.input_cut()].tensors)
    if (spec.name != images.tensor)
      notes.push_back(
          fmt::format("the input '{}' had one value throughout; what cuts reveal of it is not measured", printable(spec.name)));
}

}  // namespace

Result<Measurement> measure(const Request& request, const Control& control, const OnAttack& on_attack) {
  TIDELINE_TRY(const LoadedModel loaded, load_for_images(request, control));
  TIDELINE_CHECK_OK(check_real_inputs(loaded));
  const Chain& chain = loaded.chain;
  TIDELINE_TRY(const std::set<std::uint32_t> chosen, chosen_cuts(request, loaded));
  TIDELINE_TRY(const Images images, read_images(request, loaded, control));
  Measurement found{.model_name = chain.model_name,
                    .model_sha256 = chain.model_sha256,
                    .chain_sha256 = chain.sha256,
                    .structure_sha256 = chain.structure_sha256,
                    .request = request,
                    .image = images.shape,
                    .split = images.split,
                    .originals = shown_of(images.targets.view().rows(images.split.known(), images.split.test)),
                    .blind = blind_attempt(images),
                    .cuts = unmeasured_cuts(loaded),
                    .notes = images.notes};
  add_notes(loaded, images, found.notes);
  // An attack changes its features, so those of the next cut are computed from them first. Two cuts share half of the memory.
  std::optional<CutFeatures> waiting;
  const auto attack_waiting = [&]() -> Status {
    if (!waiting) return {};
    CutResult& result = found.cuts[waiting->cut];
    return attack_cut(std::move(*waiting), chain, images, request, control, on_attack, result);
  };
  for (const std::uint32_t cut : chosen) {
    TIDELINE_TRY(CutFeatures next,
                 features_at(loaded, images, cut, waiting ? &*waiting : nullptr, request.memory_bytes / 4, control));
    TIDELINE_CHECK_OK(attack_waiting());
    waiting = std::move(next);
  }
  TIDELINE_CHECK_OK(attack_waiting());
  std::vector<std::optional<double>> measured;
  for (const CutResult& cut : found.cuts)
    measured.push_back(cut.attempt ? std::optional(cut.attempt->quality.leakage) : std::nullopt);
  const std::vector<Bound> bounds = bounds_of(measured, chain.input_cut());
  for (CutResult& cut : found.cuts) cut.bound = bounds[cut.cut];
  return found;
}

}  // namespace tideline::train::leakage
