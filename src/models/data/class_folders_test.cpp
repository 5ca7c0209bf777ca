// Goal: a class has the same number wherever a folder of it lies, and a person is told what was not used. Method: folders of
// pictures of one colour, so that a sample says of itself which class it is of.
#include "models/data/class_folders.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"
#include "models/data/data_set.h"
#include "models/data/test_pictures.h"

namespace tideline::train {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

const std::map<std::string, std::string> kColours{
    {"red", png_of(250, 0, 0)}, {"green", png_of(0, 250, 0)}, {"blue", png_of(0, 0, 250)}};

class ClassFolders : public testing::Test {
 protected:
  void SetUp() override { section_.width = section_.height = 4; }
  std::string at(const std::string& name) const { return folder_.path() + "/" + name; }
  void put(const std::string& name, const std::string& bytes) const {
    ASSERT_TRUE(make_folders(std::filesystem::path(at(name)).parent_path().string()));
    ASSERT_TRUE(write_file_atomic(at(name), bytes));
  }
  Result<DataSet> read(const std::string& folder, std::vector<std::string> classes = {}) const {
    return read_data("images:" + at(folder), &section_, classes);
  }
  // Red, green and blue of each sample's first pixel, above a half, and the name of its number.
  static std::vector<std::string> seen(const DataSet& data) {
    std::vector<std::string> all;
    const auto* numbers = reinterpret_cast<const float*>(data.samples.data.data());
    const std::size_t plane = 16;
    for (std::size_t i = 0; i < data.size(); ++i, numbers += 3 * plane)
      for (const auto& [name, place] : std::map<std::string, std::size_t>{{"red", 0}, {"green", 1}, {"blue", 2}})
        if (numbers[place * plane] > 0.5F) all.push_back(name + "=" + data.classes[static_cast<std::size_t>(data.labels[i])]);
    return all;
  }
  TempFolder folder_ = TempFolder::make("tideline-classes").value();
  InputSection section_;
};

TEST_F(ClassFolders, AListGivesEverySiteTheSameNumbers) {
  for (const auto& [name, bytes] : kColours) put("all/" + name + "/1.png", bytes);
  put("one/red/1.png", kColours.at("red"));
  put("one/red/2.png", kColours.at("red"));
  const std::vector<std::string> classes{"green", "red", "blue"};
  const auto all = read("all", classes), one = read("one", classes);
  ASSERT_TRUE(all && one);
  EXPECT_THAT(all->labels, ElementsAre(2, 0, 1));
  EXPECT_THAT(one->labels, ElementsAre(1, 1));
  EXPECT_THAT(seen(*all), ElementsAre("blue=blue", "green=green", "red=red"));
  EXPECT_THAT(seen(*one), ElementsAre("red=red", "red=red"));
  // Without one: the order of the names, as PyTorch has it.
  EXPECT_THAT(read("all")->labels, ElementsAre(0, 1, 2));
  EXPECT_THAT(read("all")->classes, ElementsAre("blue", "green", "red"));
  EXPECT_THAT(read("all")->notes, IsEmpty());
  EXPECT_THAT(*class_names("images:" + at("all")), ElementsAre("blue", "green", "red"));
  EXPECT_THAT(*class_names("npy:" + at("all")), IsEmpty());
}

TEST_F(ClassFolders, AFolderOfNoClassIsRefusedByItsNameAndAnEmptyOneIsNone) {
  for (const char* name : {"red", "rad", "grean"}) put(std::string("p/") + name + "/1.png", kColours.at("red"));
  const auto unknown = read("p", {"red", "green"});
  ASSERT_FALSE(unknown);
  EXPECT_EQ(unknown.error().code, ErrorCode::kInvalidArgument);
  EXPECT_THAT(unknown.error().message, HasSubstr("'grean', 'rad' are none of the classes: 'red', 'green'"));
  EXPECT_THAT(read("p", {"red", "rad", "grean", "red"}).error().message, HasSubstr("twice"));
  ASSERT_TRUE(make_folders(at("q/green")));
  put("q/red/1.png", kColours.at("red"));
  EXPECT_THAT(read("q").error().message, HasSubstr("class 'green'"));
  EXPECT_THAT(read("q", {"green", "red"})->labels, ElementsAre(1));
}

TEST_F(ClassFolders, NumbersAsNamesStandInTheOrderOfTextAndThatIsSaid) {
  for (const char* name : {"0", "2", "10"}) put(std::string("p/") + name + "/1.png", kColours.at("red"));
  const auto data = read("p");
  ASSERT_TRUE(data);
  EXPECT_THAT(data->classes, ElementsAre("0", "10", "2"));
  ASSERT_EQ(data->notes.size(), 1U);
  EXPECT_THAT(data->notes[0], HasSubstr("'0', '10', '2'"));
  for (const std::vector<std::string>& plain :
       {std::vector<std::string>{"0", "1", "2"}, {"00", "01", "10"}, {"1", "10", "a"}, {"7"}})
    EXPECT_THAT(order_note(plain), IsEmpty());
}

TEST_F(ClassFolders, LabelsNumberTheFoldersUnlessTheySpeakOfSomethingElse) {
  const std::vector<std::string> labels{"red", "green", "blue"};
  std::vector<std::string> notes;
  EXPECT_EQ(*classes_by_labels(std::vector<std::string>{"blue", "green"}, labels, notes), labels);
  EXPECT_THAT(notes, IsEmpty());
  EXPECT_THAT(classes_by_labels(std::vector<std::string>{"blue", "grey"}, labels, notes).error().message, HasSubstr("'grey'"));
  EXPECT_THAT(classes_by_labels(std::vector<std::string>{"n01", "n02"}, labels, notes).error().message,
              HasSubstr("'n01', 'n02'"));
  EXPECT_THAT(notes, IsEmpty());
  EXPECT_THAT(*classes_by_labels(std::vector<std::string>{"n01", "n02", "n03"}, labels, notes), ElementsAre("n01", "n02", "n03"));
  ASSERT_EQ(notes.size(), 1U);
  EXPECT_THAT(notes[0], HasSubstr("'n01', 'n02', 'n03'"));
}

TEST_F(ClassFolders, FilesAreJudgedByWhatIsInThemAndLeftOutByName) {
  for (const auto& [name, bytes] : kColours) put("p/" + name + "/1.png", bytes);
  put("p/red/a.jfif", kColours.at("red"));  // any name
  put("p/red/scan", kColours.at("red"));
  put("p/red/monday/early/2.png", kColours.at("red"));
  put("p/.ipynb_checkpoints/1.png", kColours.at("red"));
  put("p/__MACOSX/red/._1.png", "x");
  put("p/red/Thumbs.db", "x");
  EXPECT_THAT(read("p")->notes, IsEmpty());
  EXPECT_THAT(seen(*read("p")), ElementsAre("blue=blue", "green=green", "red=red", "red=red", "red=red", "red=red"));
  const std::string sound = kColours.at("blue");
  put("p/blue/cut.png", sound.substr(0, sound.size() / 2));
  put("p/blue/empty.jpg", "");
  put("p/green/page.jpg", "<html>");
  put("p/green/boxes.txt", "0 0.5");
  put("p/readme.md", "x");
  const auto data = read("p");
  ASSERT_TRUE(data) << data.error().message;
  EXPECT_EQ(data->size(), 6U);
  EXPECT_EQ(data->samples.spec.shape.front(), 6);
  EXPECT_EQ(data->samples.data.size(), byte_size(DType::kFloat32, data->samples.spec.shape).value());
  EXPECT_THAT(seen(*data), ElementsAre("blue=blue", "green=green", "red=red", "red=red", "red=red", "red=red"));
  ASSERT_EQ(data->notes.size(), 1U);
  EXPECT_THAT(data->notes[0], HasSubstr("5 of 11 files were left out"));
  for (const char* name : {"'blue/cut.png'", "'blue/empty.jpg'", "'green/page.jpg'"})
    EXPECT_THAT(data->notes[0], HasSubstr(name));
  EXPECT_THAT(data->notes[0], HasSubstr("2 are not images"));
}

TEST_F(ClassFolders, WhatIsNoSetOfClassesIsRefused) {
  for (const char* part : {"train", "val"})
    for (const auto& [name, bytes] : kColours) put("p/" + std::string(part) + "/" + name + "/1.png", bytes);
  EXPECT_THAT(read("p").error().message, HasSubstr("images:" + at("p") + "/train"));
  EXPECT_TRUE(read("p/train"));
  put("flat/1.png", kColours.at("red"));
  EXPECT_THAT(read("flat").error().message, HasSubstr("one folder of images for each class"));
  put("bad/red/1.png", "no picture");
  put("bad/red/2.png", kColours.at("red").substr(0, 60));
  const auto bad = read("bad", {"red"});
  ASSERT_FALSE(bad);
  EXPECT_THAT(bad.error().message, HasSubstr("red/1.png"));
  EXPECT_THAT(bad.error().message, HasSubstr("red/2.png"));
  EXPECT_EQ(read("none").error().code, ErrorCode::kNotFound);
}

}  // namespace
}  // namespace tideline::train
